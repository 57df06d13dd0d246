extension TensorStore {
  /// Validates a tensor's values in one streaming pass.
  ///
  /// - Throws: `FormatError` if the tensor is missing, has the wrong shape or an unsupported
  ///   encoding, or contains NaN, an infinity or a number over 2³⁰. Such values come from a
  ///   diverged training run or from corrupt bytes.
  public func checkNumbers(_ name: String, shape: [Int]) throws(FormatError) {
    let entry = try decodable(name, shape: shape)
    defer { entry.file.release(entry.bytes) }
    guard let place = entry.firstNotFinite() else { return }
    throw FormatError(
      file: entry.file.path, subject: "tensor \(name)",
      problem: .malformed(found: "NaN, an infinity or a number over 2^30 at element \(place)"),
      expected: "finite numbers",
      remedy: "use an earlier checkpoint of the model, or download the file again")
  }

  /// Checks that no part of a file is missing. Programs that download a file in parts set its
  /// length first, and parts that never arrive remain zeros. A single matrix of zeros may be
  /// intended, as in a layer that was added for training; two in a row are not.
  ///
  /// - Throws: `FormatError` naming the first such tensor.
  public func checkHoles() throws(FormatError) {
    let matrices = entries.filter { $0.value.shape.count > 1 }.sorted {
      ($0.value.file.path, $0.value.bytes.lowerBound)
        < ($1.value.file.path, $1.value.bytes.lowerBound)
    }
    for (first, second) in zip(matrices, matrices.dropFirst())
    where first.value.file.path == second.value.file.path
      && first.value.isZeros && second.value.isZeros
    {
      throw FormatError(
        file: first.value.file.path, subject: "tensor \(first.key)",
        problem: .malformed(found: "only zeros, like the tensor after it"), expected: "weights",
        remedy: "download the file again: it is incomplete")
    }
  }
}

extension TensorStore.Entry {
  /// Stops at the first byte that is not 0, so real weights are hardly read.
  fileprivate var isZeros: Bool {
    !bytes.isEmpty
      && file.withBytes(bytes) { bytes in bytes.indices.allSatisfy { bytes[$0] == 0 } }
  }

  /// The index, in the file's order, of the first number that is NaN, infinite or over 2³⁰; in a
  /// quantised tensor, the index at which this number's block begins.
  fileprivate func firstNotFinite() -> Int? {
    switch encoding {
    case .f32: firstWord(UInt32.self, magnitude: 0x7fff_ffff, most: 0x4e80_0000)
    case .bf16: firstWord(UInt16.self, magnitude: 0x7fff, most: 0x4e80)
    case .f16: firstWord(UInt16.self, magnitude: 0x7fff, most: 0x7bff)
    case .q40, .q50, .q80: firstBlock(halves: [0])
    case .q41, .q51, .q4K, .q5K: firstBlock(halves: [0, 2])
    case .q6K: firstBlock(halves: [208])
    case .other: nil
    }
  }

  /// Without their signs, floats are ordered like their bits, with infinities and NaN at the top.
  /// Each mebibyte is checked without branches, so that the compiler can vectorise the loop.
  private func firstWord<Word: FixedWidthInteger & BitwiseCopyable>(
    _: Word.Type, magnitude: Word, most: Word
  ) -> Int? {
    let size = MemoryLayout<Word>.size
    for start in stride(from: bytes.lowerBound, to: bytes.upperBound, by: 1 << 20) {
      let chunk = start..<min(start + (1 << 20), bytes.upperBound)
      let place = file.withBytes(chunk) { bytes in
        unsafe bytes.withUnsafeBytes { source -> Int? in
          func isFinite(_ index: Int) -> Bool {
            let word = unsafe source.loadUnaligned(fromByteOffset: index * size, as: Word.self)
            return Word(littleEndian: word) & magnitude <= most
          }
          let count = source.count / size
          var areFinite = true
          for index in 0..<count { areFinite = isFinite(index) && areFinite }
          return areFinite ? nil : (0..<count).first { !isFinite($0) }
        }
      }
      if let place { return (start - self.bytes.lowerBound) / size + place }
    }
    return nil
  }

  /// Codes are small integers, so only a block's numbers in f16 can make a value invalid.
  /// - Parameter halves: where these are in a block, in bytes.
  private func firstBlock(halves: [Int]) -> Int? {
    let size = encoding.bytesPerBlock
    return file.withBytes(bytes) { bytes in
      (0..<bytes.count / size).first { block in
        halves.contains { word16(bytes, block * size + $0) & 0x7fff > 0x7bff }
      }
    }.map { $0 * encoding.elementsPerBlock }
  }
}
