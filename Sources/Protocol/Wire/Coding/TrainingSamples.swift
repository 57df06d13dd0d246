public import ComdMessages

private let header = Array("comd-samples-5\n".utf8)
/// In this format, each sample also has class probabilities. A blob is named by its content, so no
/// migration can change it.
private let earlierHeader = Array("comd-samples-4\n".utf8)

/// Encodes training data as a blob. Equal samples give equal bytes and so equal digests.
public func encode(_ samples: [TrainingSample]) -> [UInt8] {
  var writer = ByteWriter()
  func write(_ parts: [SamplePart]) {
    writer.count(parts.count)
    for part in parts {
      writer.part(part.part)
      writer.byte(part.trained ? 1 : 0)
    }
  }
  writer.raw(header)
  writer.count(samples.count)
  for sample in samples {
    write(sample.parts)
    writer.count(sample.branches.count)
    sample.branches.forEach(write)
    writer.byte(sample.isValidation ? 1 : 0)
  }
  return writer.bytes
}

/// The samples of a blob that `encode` made.
public func decodeTrainingSamples(_ bytes: [UInt8]) throws(ProtocolError) -> [TrainingSample] {
  func parts(_ reader: inout ByteReader) throws -> [SamplePart] {
    try reader.list { try SamplePart($0.part(), trained: $0.flag()) }
  }
  do {
    var reader = ByteReader(bytes)
    let isEarlier = reader.skip(earlierHeader)
    guard isEarlier || reader.skip(header) else { throw MalformedBytes("unknown format") }
    let samples = try reader.list { reader in
      var sample = try TrainingSample(parts(&reader), branches: reader.list(parts))
      if isEarlier { _ = try reader.list { try $0.bigEndian(4) } }
      sample.isValidation = try reader.flag()
      return sample
    }
    guard reader.isAtEnd else { throw MalformedBytes("unexpected trailing bytes") }
    return samples
  } catch {
    throw .damaged(what: "training data", reason: "\(error)")
  }
}
