/// A tensor to be written to a GGUF file.
public struct GGUFTensor {
  public var name: String
  /// Row-major.
  public var shape: [Int]
  /// f32, f16 or bf16.
  public var encoding: TensorEncoding
  /// The element with this index.
  public var value: (Int) -> Float

  public init(name: String, shape: [Int], encoding: TensorEncoding, value: @escaping (Int) -> Float)
  {
    self.name = name
    self.shape = shape
    self.encoding = encoding
    self.value = value
  }

  fileprivate var count: Int { shape.reduce(1, *) }
  fileprivate var bytes: Int { count * encoding.bytesPerBlock }
}

/// Writes a file in version 3 of GGUF. Numbers in the metadata get 32 bits, as llama.cpp expects.
/// - Throws: `FormatError` if the file cannot be written, or a value is too large for its tensor's
///   encoding; no partial file is left.
public func writeGGUF(
  _ metadata: [String: GGUFValue], _ tensors: [GGUFTensor], to path: String
) throws(FormatError) {
  func padding(after count: Int) -> [UInt8] { Array(repeating: 0, count: -count & 31) }
  var header = Array("GGUF".utf8) + word(3) + long(tensors.count) + long(metadata.count)
  for (key, value) in metadata.sorted(by: { $0.key < $1.key }) {
    header += text(key) + typed(value)
  }
  var offset = 0
  for tensor in tensors {
    header += text(tensor.name) + word(tensor.shape.count) + tensor.shape.reversed().flatMap(long)
    let ggmlType =
      switch tensor.encoding {
      case .f32: 0
      case .f16: 1
      default: 30  // bf16
      }
    header += word(ggmlType) + long(offset)
    offset += tensor.bytes + padding(after: tensor.bytes).count
  }
  let writer = try FileWriter(path: path)
  try writer.append(header + padding(after: header.count))
  for tensor in tensors {
    try writer.append(tensor.name, count: tensor.count, as: tensor.encoding) { range, target in
      for (place, index) in range.enumerated() { target[place] = tensor.value(index) }
    }
    try writer.append(padding(after: tensor.bytes))
  }
  try writer.finish()
}

private func word(_ value: Int) -> [UInt8] {
  (0..<4).map { UInt8(truncatingIfNeeded: value >> (8 * $0)) }
}
private func long(_ value: Int) -> [UInt8] { word(value) + word(value >> 32) }
private func float(_ value: Double) -> [UInt8] { word(Int(Float(value).bitPattern)) }
private func text(_ value: String) -> [UInt8] { long(value.utf8.count) + value.utf8 }

/// A value after the number of its type.
private func typed(_ value: GGUFValue) -> [UInt8] {
  let uint32 = 4
  let int32 = 5
  let float32 = 6
  let bool = 7
  let string = 8
  let array = 9
  func list(_ type: Int, _ elements: [[UInt8]]) -> [UInt8] {
    Array(([word(array), word(type), long(elements.count)] + elements).joined())
  }
  switch value {
  case .integer(let value): return word(uint32) + word(Int(value))
  case .float(let value): return word(float32) + float(value)
  case .bool(let value): return word(bool) + [value ? 1 : 0]
  case .string(let value): return word(string) + text(value)
  case .integers(let values): return list(int32, values.map { word(Int($0)) })
  case .floats(let values): return list(float32, values.map(float))
  case .bools(let values): return list(bool, values.map { [$0 ? 1 : 0] })
  case .strings(let values): return list(string, values.map(text))
  }
}
