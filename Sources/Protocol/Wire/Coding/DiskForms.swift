public import ComdMessages

// Messages on a disk. A truncated proto3 message may still be valid, so each is followed by a
// checksum of its type's name and its bytes.

/// Encodes a report for a worker's spool.
public func encode(_ report: JobReport) -> [UInt8] {
  CMessageType.jobReport.packChecked(report, Wire.report)
}

public func decodeJobReport(_ bytes: [UInt8]) throws(ProtocolError) -> JobReport {
  try CMessageType.jobReport.unpackChecked(bytes, Wire.report)
}

/// Encodes a result for a file.
public func encode(_ result: GenerationResult) -> [UInt8] {
  CMessageType.generationResult.packChecked(result, Wire.result)
}

public func decodeGenerationResult(_ bytes: [UInt8]) throws(ProtocolError) -> GenerationResult {
  try CMessageType.generationResult.unpackChecked(bytes, Wire.result)
}

/// Encodes training arguments for the store.
public func encode(_ arguments: TrainingArguments) -> [UInt8] {
  CMessageType.trainingArguments.packChecked(arguments, Wire.arguments)
}

public func decodeTrainingArguments(_ bytes: [UInt8]) throws(ProtocolError) -> TrainingArguments {
  try CMessageType.trainingArguments.unpackChecked(bytes, Wire.arguments)
}

/// Encodes a cost for the store.
public func encode(_ cost: WorkCost) -> [UInt8] {
  CMessageType.workCost.packChecked(cost, Wire.workCost)
}

public func decodeWorkCost(_ bytes: [UInt8]) throws(ProtocolError) -> WorkCost {
  try CMessageType.workCost.unpackChecked(bytes, Wire.workCost)
}

extension CMessageType {
  private static let checksumBytes = 8

  fileprivate func packChecked<Value>(_ value: Value, _ coding: MessageCoding<Value>) -> [UInt8] {
    withChecksum(pack { coding.write(value, $0) })
  }

  fileprivate func unpackChecked<Value>(
    _ bytes: [UInt8], _ coding: MessageCoding<Value>
  ) throws(ProtocolError) -> Value {
    let body = Array(bytes.dropLast(Self.checksumBytes))
    guard withChecksum(body) == bytes else {
      throw .damaged(what: name, reason: "checksum mismatch")
    }
    return try unpack(body, coding.read)
  }

  private func withChecksum(_ body: [UInt8]) -> [UInt8] {
    var writer = ByteWriter()
    writer.bigEndian(fnv1a(body, after: fnv1a(name.utf8)), Self.checksumBytes)
    return body + writer.bytes
  }
}
