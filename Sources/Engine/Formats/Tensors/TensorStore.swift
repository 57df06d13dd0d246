/// The tensors of a model by name, read from mapped files and decoded to f32 on demand.
///
/// Opening a store decodes nothing, but checks every offset and length.
public struct TensorStore: Sendable {
  struct Entry: Sendable {
    var file: MappedFile
    var encoding: TensorEncoding
    /// Row-major, slowest dimension first, as Hugging Face writes them: (out, in).
    var shape: [Int]
    /// Position of the bytes in the file; their length follows from shape and encoding.
    var bytes: Range<Int>
    /// Set for q and k of an architecture that `interleavesRope`. Their rows are returned in
    /// Hugging Face's order.
    var interleavedHeadSize: Int?
    /// The writer added this to every value, and reading subtracts it: see `normsAddOne`.
    var added: Float = 0
    /// A PEFT adapter's change, which reading merges in. Only weights stored as floats have one.
    var update: LoRAUpdate?

    /// Position of a row in the file; `row` counts in the order in which rows are returned.
    func bytes(ofRow row: Int, rows: Int) -> Range<Int> {
      var stored = row
      if let headSize = interleavedHeadSize {
        let inHead = row % headSize
        stored = row - inHead + 2 * (inHead % (headSize / 2)) + inHead / (headSize / 2)
      }
      let length = bytes.count / rows
      let start = bytes.lowerBound + stored * length
      return start..<start + length
    }
  }

  /// The folder or file that it was opened from.
  public let origin: String
  /// The names of all tensors, in ascending order.
  public let names: [String]
  let entries: [String: Entry]

  init(origin: String, entries: [String: Entry]) {
    self.origin = origin
    self.entries = entries
    names = entries.keys.sorted()
  }

  /// Tensors in memory, which count as read from the file `origin`.
  public init(_ tensors: [(TensorShape, [Float])], origin: String) {
    var entries: [String: Entry] = [:]
    for (tensor, values) in tensors {
      precondition(values.count == tensor.shape.reduce(1, *), "\(tensor.name) has another size")
      let file = MappedFile(bytes: encoded(values, .f32), name: origin)
      entries[tensor.name] = Entry(
        file: file, encoding: .f32, shape: tensor.shape, bytes: 0..<file.count)
    }
    self.init(origin: origin, entries: entries)
  }

  /// The tensors of both stores; of two with one name, that of `other`.
  public func merging(_ other: TensorStore) -> TensorStore {
    TensorStore(origin: origin, entries: entries.merging(other.entries) { $1 })
  }

  /// The paths of the files that contain the tensors, in ascending order.
  public var files: [String] { Set(entries.values.map(\.file.path)).sorted() }

  public func contains(_ name: String) -> Bool { entries[name] != nil }

  public func shape(of name: String) throws(FormatError) -> [Int] { try entry(name).shape }

  public func encoding(of name: String) throws(FormatError) -> TensorEncoding {
    try entry(name).encoding
  }

  /// Decodes a tensor that must have `shape`.
  ///
  /// - Parameter target: product(shape) elements, row-major, all overwritten.
  /// - Throws: `FormatError` when the tensor is missing, has another shape or an encoding that is
  ///   not supported.
  public func read(
    _ name: String, shape: [Int], into target: inout MutableSpan<Float>
  ) throws(FormatError) {
    let entry = try decodable(name, shape: shape)
    precondition(target.count == shape.reduce(1, *), "target has another size than \(name)")
    func decode(_ range: Range<Int>, at start: Int) {
      unsafe target.withUnsafeMutableBufferPointer { target in
        entry.file.withBytes(range) {
          unsafe dequantize($0, entry.encoding, into: target, at: start)
        }
      }
    }
    if entry.interleavedHeadSize == nil {
      decode(entry.bytes, at: 0)
    } else if !target.isEmpty {
      let rows = shape[0]
      let columns = target.count / rows
      for row in 0..<rows { decode(entry.bytes(ofRow: row, rows: rows), at: row * columns) }
    }
    if entry.added != 0 {
      for index in target.indices { target[index] -= entry.added }
    }
    entry.update?.apply(to: &target, firstRow: 0)
  }

  /// Checks that a tensor is there and has this shape, without reading it.
  public func require(_ name: String, shape: [Int]) throws(FormatError) {
    _ = try checked(name, shape: shape)
  }

  /// The entry of a tensor that must have this shape.
  func checked(_ name: String, shape: [Int]) throws(FormatError) -> Entry {
    let entry = try entry(name)
    guard entry.shape == shape else {
      throw FormatError(
        file: entry.file.path, subject: "tensor \(name)", problem: .wrongShape(found: entry.shape),
        expected: "shape \(shape)", remedy: "use the config.json that matches these weights")
    }
    return entry
  }

  /// The same into memory that the caller owns.
  public func read(
    _ name: String, shape: [Int], into target: UnsafeMutableBufferPointer<Float>
  ) throws(FormatError) {
    var span = unsafe target.mutableSpan
    try read(name, shape: shape, into: &span)
  }

  /// Removes a tensor's bytes from this process's memory, for when they are not needed soon;
  /// unknown names are ignored.
  public func release(_ name: String) {
    if let entry = entries[name] { entry.file.release(entry.bytes) }
  }

  /// The whole tensor in f32, row-major.
  public func floats(_ name: String) throws(FormatError) -> [Float] {
    let shape = try shape(of: name)
    var values = [Float](repeating: 0, count: shape.reduce(1, *))
    var span = values.mutableSpan
    try read(name, shape: shape, into: &span)
    return values
  }

  /// The same tensors under other names; a name mapped to nil is omitted.
  /// - Throws: `FormatError` when two tensors get one name.
  public func renamed(
    _ newName: (String) -> String?
  ) throws(FormatError) -> TensorStore {
    var renamed: [String: Entry] = [:]
    for name in names {
      guard let new = newName(name) else { continue }
      guard renamed.updateValue(try entry(name), forKey: new) == nil else {
        throw FormatError(
          file: origin, subject: "tensor \(name)", problem: .malformed(found: "a second \(new)"),
          expected: "unique tensor names", remedy: "save the file again")
      }
    }
    return TensorStore(origin: origin, entries: renamed)
  }

  func entry(_ name: String) throws(FormatError) -> Entry {
    guard let entry = entries[name] else {
      throw FormatError(
        file: origin, subject: "tensor \(name)", problem: .missing,
        expected: "this name among the \(names.count) tensors",
        remedy: "use weights that match this architecture and configuration")
    }
    return entry
  }

  /// As `checked`, for a tensor that must also have a supported encoding.
  func decodable(_ name: String, shape: [Int]) throws(FormatError) -> Entry {
    let entry = try checked(name, shape: shape)
    if case .other(let encoding, _, _) = entry.encoding {
      throw FormatError(
        file: entry.file.path, subject: "tensor \(name)", problem: .unsupported(found: encoding),
        expected: "F32, F16, BF16 or one of Q4_0 Q4_1 Q5_0 Q5_1 Q8_0 Q4_K Q5_K Q6_K",
        remedy: "convert the model to one of these")
    }
    return entry
  }
}

/// The bytes that a tensor of this shape takes.
/// - Returns: nil if a number does not fit into 63 bits, or if rows do not consist of whole blocks.
func storedSize(of shape: [Int], _ encoding: TensorEncoding) -> Int? {
  var elements = 1
  for dimension in shape {
    let (product, overflow) = elements.multipliedReportingOverflow(by: dimension)
    guard dimension >= 0 && !overflow else { return nil }
    elements = product
  }
  guard (shape.last ?? 1) % encoding.elementsPerBlock == 0 else { return nil }
  let (bytes, overflow) = (elements / encoding.elementsPerBlock)
    .multipliedReportingOverflow(by: encoding.bytesPerBlock)
  return overflow ? nil : bytes
}
