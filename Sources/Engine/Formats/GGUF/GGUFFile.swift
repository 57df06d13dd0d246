/// A model in GGUF, version 2 or 3, in one file or several: metadata and tensors.
///
/// - Source: github.com/ggml-org/ggml, docs/gguf.md.
public struct GGUFFile: Sendable {
  /// Files with more keys or tensors than this are rejected.
  static let itemsMax: UInt64 = 1 << 20

  /// The model's file, or the first one if it has several.
  public let path: String
  /// All files of the model.
  public let files: [String]
  public let metadata: [String: GGUFValue]
  /// The tensors with the names and the row order of the file. Shapes are reversed into row-major
  /// order, (out, in), because GGUF lists the fastest dimension first.
  public let tensors: TensorStore

  /// Reads the bytes of a file; errors show `name` as the file.
  public init(bytes: [UInt8], name: String) throws(FormatError) {
    try self.init(MappedFile(bytes: bytes, name: name))
  }

  init(_ file: MappedFile) throws(FormatError) {
    var reader = GGUFReader(file: file)
    let magic = try reader.number(bytes: 4, "magic")
    guard magic == 0x4655_4747 else {
      throw reader.failure(
        "magic", .malformed(found: "0x\(String(magic, radix: 16))"), expected: "GGUF")
    }
    let version = try reader.number(bytes: 4, "version")
    guard version == 2 || version == 3 else {
      throw reader.failure(
        "version", .unsupported(found: "\(version)"), expected: "2 or 3, little-endian")
    }
    let tensorCount = try reader.number(bytes: 8, "number of tensors")
    let keyCount = try reader.number(bytes: 8, "number of keys")
    for (count, subject) in [(tensorCount, "number of tensors"), (keyCount, "number of keys")] {
      guard count <= Self.itemsMax else {
        throw reader.failure(
          subject, .overLimit(found: count, limit: Self.itemsMax), expected: "a valid model header")
      }
    }
    var metadata: [String: GGUFValue] = [:]
    for index in 0..<keyCount {
      let key = try reader.string("name of key \(index)")
      let value = try reader.value(of: key)
      guard metadata.updateValue(value, forKey: key) == nil else {
        throw reader.failure(
          "key \(key)", .malformed(found: "a duplicate name"), expected: "unique names")
      }
    }
    path = file.path
    files = [path]
    self.metadata = metadata
    tensors = try readTensors(&reader, count: tensorCount, metadata)
  }

  /// - Precondition: there is a first part.
  init(joining parts: [GGUFFile]) throws(FormatError) {
    path = parts[0].path
    metadata = parts[0].metadata
    files = parts.map(\.path)
    var entries: [String: TensorStore.Entry] = [:]
    for part in parts {
      for (name, entry) in part.tensors.entries {
        guard entries.updateValue(entry, forKey: name) == nil else {
          throw FormatError(
            file: part.path, subject: "tensor \(name)",
            problem: .malformed(found: "a duplicate name"), expected: "unique names",
            remedy: "download all parts again")
        }
      }
    }
    tensors = TensorStore(origin: path, entries: entries)
  }
}

private func readTensors(
  _ reader: inout GGUFReader, count: UInt64, _ metadata: [String: GGUFValue]
) throws(FormatError) -> TensorStore {
  var alignment = 32
  if let value = metadata["general.alignment"] {
    guard case .integer(let bytes) = value, bytes >= 1, bytes <= 1 << 20, bytes.nonzeroBitCount == 1
    else {
      throw reader.failure(
        "key general.alignment", .malformed(found: value.kind), expected: "a power of two")
    }
    alignment = Int(bytes)
  }
  var headers: [(name: String, shape: [Int], encoding: TensorEncoding, offset: UInt64)] = []
  for index in 0..<count {
    let name = try reader.string("name of tensor \(index)")
    let subject = "tensor \(name)"
    let dimensions = try reader.number(bytes: 4, subject)
    guard dimensions <= 8 else {
      throw reader.failure(
        subject, .malformed(found: "\(dimensions) dimensions"), expected: "at most 8")
    }
    var shape: [Int] = []
    for _ in 0..<dimensions {
      shape.insert(Int(truncatingIfNeeded: try reader.number(bytes: 8, subject)), at: 0)
    }
    let type = try reader.number(bytes: 4, subject)
    guard let encoding = ggmlEncoding(type) else {
      throw reader.failure(
        subject, .unsupported(found: "ggml type \(type)"), expected: "a known ggml type")
    }
    headers.append((name, shape, encoding, try reader.number(bytes: 8, subject)))
  }
  let dataStart = (reader.position + alignment - 1) / alignment * alignment
  var entries: [String: TensorStore.Entry] = [:]
  for header in headers {
    let subject = "tensor \(header.name)"
    guard let size = storedSize(of: header.shape, header.encoding) else {
      throw reader.failure(
        subject, .malformed(found: "shape \(header.shape)"),
        expected: "rows of a multiple of \(header.encoding.elementsPerBlock) elements")
    }
    guard header.offset % UInt64(alignment) == 0 else {
      throw reader.failure(
        subject, .malformed(found: "offset \(header.offset)"),
        expected: "a multiple of \(alignment)")
    }
    let has = UInt64(max(0, reader.file.count - dataStart))
    let (end, overflow) = header.offset.addingReportingOverflow(UInt64(size))
    guard !overflow, end <= has, dataStart <= reader.file.count else {
      throw reader.failure(
        subject, .truncated(needsBytes: overflow ? .max : end, hasBytes: has),
        expected: "the data of every tensor")
    }
    let start = dataStart + Int(header.offset)
    let entry = TensorStore.Entry(
      file: reader.file, encoding: header.encoding, shape: header.shape,
      bytes: start..<start + size)
    guard entries.updateValue(entry, forKey: header.name) == nil else {
      throw reader.failure(
        subject, .malformed(found: "a duplicate name"), expected: "unique names")
    }
  }
  return TensorStore(origin: reader.file.path, entries: entries)
}

/// The encoding of a ggml type number; nil for numbers that ggml does not define.
private func ggmlEncoding(_ type: UInt64) -> TensorEncoding? {
  guard let (name, bytes, elements) = otherTypes[type] else { return decodedTypes[type] }
  return .other(name, bytesPerBlock: bytes, elementsPerBlock: elements)
}

private let decodedTypes: [UInt64: TensorEncoding] = [
  0: .f32, 1: .f16, 2: .q40, 3: .q41, 6: .q50, 7: .q51, 8: .q80, 12: .q4K, 13: .q5K, 14: .q6K,
  30: .bf16,
]

/// Types that are recognised, but not decoded: name, bytes and elements of a block.
/// - Source: gguf-py, `GGML_QUANT_SIZES`.
private let otherTypes: [UInt64: (name: String, bytes: Int, elements: Int)] = [
  9: ("Q8_1", 40, 32), 10: ("Q2_K", 84, 256), 11: ("Q3_K", 110, 256), 15: ("Q8_K", 292, 256),
  16: ("IQ2_XXS", 66, 256), 17: ("IQ2_XS", 74, 256), 18: ("IQ3_XXS", 98, 256),
  19: ("IQ1_S", 50, 256), 20: ("IQ4_NL", 18, 32), 21: ("IQ3_S", 110, 256),
  22: ("IQ2_S", 82, 256), 23: ("IQ4_XS", 136, 256), 24: ("I8", 1, 1), 25: ("I16", 2, 1),
  26: ("I32", 4, 1), 27: ("I64", 8, 1), 28: ("F64", 8, 1), 29: ("IQ1_M", 56, 256),
  34: ("TQ1_0", 54, 256), 35: ("TQ2_0", 66, 256), 39: ("MXFP4", 17, 32),
]
