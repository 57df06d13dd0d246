import ComdBasics

/// A tensor to be written: its name and its row-major shape.
public struct TensorShape: Hashable, Sendable {
  public var name: String
  public var shape: [Int]
  public init(name: String, shape: [Int]) {
    self.name = name
    self.shape = shape
  }
}

/// Writes one safetensors file. Tensors and metadata are sorted by name, so the bytes are those of
/// the reference implementation for the same tensors.
///
/// Values are rounded to f16 and bf16 to nearest, ties to even, as in PyTorch.
///
/// - Parameters:
///   - exact: the names of tensors that are written in f32, whatever the precision.
///   - values: fills `target` with the elements `range`, counted row-major, of a tensor; called in
///     order, for at most 65,536 elements at a time.
/// - Throws: `FormatError` if the file cannot be written, or a value is too large for `precision`;
///   no partial file is left.
/// - Precondition: names are unique, and `precision` is f32, f16 or bf16.
public func writeSafetensors(
  _ tensors: [TensorShape], precision: TensorEncoding, exact: Set<String> = [],
  metadata: [String: String] = ["format": "pt"], to path: String,
  values: (_ name: String, _ range: Range<Int>, _ target: inout MutableSpan<Float>) -> Void
) throws(FormatError) {
  precondition(Set(tensors.map(\.name)).count == tensors.count, "duplicate tensor names")
  let ordered = tensors.sorted { $0.name < $1.name }
  func encoding(_ tensor: TensorShape) -> TensorEncoding {
    exact.contains(tensor.name) ? .f32 : precision
  }
  var members: [(String, JSONValue)] = []
  if !metadata.isEmpty {
    let pairs = metadata.sorted { $0.key < $1.key }.map { ($0.key, JSONValue.string($0.value)) }
    members.append(("__metadata__", .members(pairs)))
  }
  var offset = 0
  for tensor in ordered {
    let end = offset + tensor.shape.reduce(1, *) * encoding(tensor).bytesPerBlock
    guard let dtype = safetensorsEncodings.first(where: { $1 == encoding(tensor) })?.key else {
      preconditionFailure("\(precision) is not written to safetensors files")
    }
    let entry: JSONValue = [
      "dtype": .string(dtype), "shape": .integers(tensor.shape),
      "data_offsets": .integers([offset, end]),
    ]
    members.append((tensor.name, entry))
    offset = end
  }
  var header = JSONValue.members(members).encoded(indented: false)
  while header.count % 8 != 0 { header.append(UInt8(ascii: " ")) }

  let writer = try FileWriter(path: path)
  try writer.append((0..<8).map { UInt8(truncatingIfNeeded: header.count >> (8 * $0)) })
  try writer.append(header)
  for tensor in ordered {
    try writer.append(tensor.name, count: tensor.shape.reduce(1, *), as: encoding(tensor)) {
      values(tensor.name, $0, &$1)
    }
  }
  try writer.finish()
}

extension FileWriter {
  /// Writes the `count` numbers of a tensor, which `values` fills in chunk by chunk.
  /// - Throws: also if rounding would turn a number into an infinity.
  func append(
    _ name: String, count: Int, as precision: TensorEncoding,
    values: (_ range: Range<Int>, _ target: inout MutableSpan<Float>) -> Void
  ) throws(FormatError) {
    let chunkElementsMax = 65_536
    var chunk: [Float] = []
    for start in stride(from: 0, to: count, by: chunkElementsMax) {
      let range = start..<min(start + chunkElementsMax, count)
      if chunk.count != range.count { chunk = [Float](repeating: 0, count: range.count) }
      var target = chunk.mutableSpan
      values(range, &target)
      if let index = chunk.firstIndex(where: precision.overflows) {
        throw FormatError(
          file: path, subject: "tensor \(name)",
          problem: .unsupported(found: "\(chunk[index]) at element \(start + index)"),
          expected: "numbers within the range of \(precision), where this one would be infinite",
          remedy: "save the model with --precision " + (precision == .f16 ? "bf16 or f32" : "f32"))
      }
      try append(encoded(chunk, precision))
    }
  }
}

extension TensorEncoding {
  /// Whether rounding to this encoding makes a finite number infinite.
  fileprivate func overflows(_ value: Float) -> Bool {
    // Halfway between the largest f16 number and the next power of two.
    guard value.magnitude >= 65_520, value.isFinite else { return false }
    return self == .f16 || self == .bf16 && bfloat16(value.magnitude) == 0x7F80
  }
}

func encoded(_ values: [Float], _ precision: TensorEncoding) -> [UInt8] {
  func bytes<Word>(_ words: [Word]) -> [UInt8] { unsafe words.withUnsafeBytes { unsafe Array($0) } }
  return switch precision {
  // A key path of two components would be interpreted for each value, which is 50 times slower.
  case .f32: bytes(values.map { $0.bitPattern.littleEndian })
  case .f16: bytes(values.map { Float16($0).bitPattern.littleEndian })
  case .bf16: bytes(values.map { bfloat16($0).littleEndian })
  case .q40, .q41, .q50, .q51, .q80, .q4K, .q5K, .q6K, .other: preconditionFailure()
  }
}

/// The upper 16 bits, rounded to nearest, ties to even; NaN stays a NaN.
func bfloat16(_ value: Float) -> UInt16 {
  if value.isNaN { return 0x7FC0 }
  let bits = value.bitPattern
  return UInt16(truncatingIfNeeded: (bits + 0x7FFF + (bits >> 16 & 1)) >> 16)
}
