extension GGUFFile {
  /// Opens a file; if it is one part of a model in several, opens all parts as one model.
  ///
  /// - Throws: also if a part is missing or belongs to another model.
  /// - Source: llama.cpp, `gguf-split`: the first part has the metadata, and all parts have the
  ///   keys `split.no`, `split.count` and `split.tensors.count`.
  public init(path: String) throws(FormatError) {
    let named = try GGUFFile(MappedFile(path: path))
    let count = try named.partCount()
    guard count > 1 else {
      self = named
      return
    }
    let paths = Self.parts(of: path)
    guard paths.count == count else {
      throw FormatError(
        file: path, subject: "file", problem: .malformed(found: "one of \(count) parts of a model"),
        expected: "a name such as model-00001-of-\(fiveDigits(count)).gguf, from which the others "
          + "are found",
        remedy: "restore the original file names")
    }
    var parts: [GGUFFile] = []
    for (number, part) in paths.enumerated() {
      let subject = "part \(number + 1) of \(count)"
      guard isThere(part) else {
        throw FormatError(
          file: part, subject: subject, problem: .missing,
          expected: "all parts of the model in one folder", remedy: "download the missing part")
      }
      let file = try GGUFFile(MappedFile(path: part))
      guard try file.partCount() == count,
        try file.integer("split.no", in: 0...Self.partsMax) == number
      else {
        throw FormatError(
          file: part, subject: subject, problem: .malformed(found: "a part of another model"),
          expected: "the part that matches its file name", remedy: "download all parts again")
      }
      parts.append(file)
    }
    try self.init(joining: parts)
  }

  private static let partsMax = 99_999

  private func partCount() throws(FormatError) -> Int {
    try integer("split.count", default: 1, in: 0...Self.partsMax)
  }

  /// The paths of all parts of a model, by the name of one: `X-00001-of-00003.gguf` and so on. Any
  /// other file is the only one.
  public static func parts(of path: String) -> [String] {
    let pieces = path.dropLast(".gguf".count).split(
      separator: "-", omittingEmptySubsequences: false)
    guard path.hasSuffix(".gguf"), pieces.count > 3, pieces[pieces.count - 2] == "of",
      let last = pieces.last, last.utf8.count == 5, let count = Int(last), count > 0,
      pieces[pieces.count - 3].utf8.count == 5, Int(pieces[pieces.count - 3]) != nil
    else { return [path] }
    let beginning = pieces.dropLast(3).joined(separator: "-")
    return (1...count).map { number in
      beginning + "-\(fiveDigits(number))-of-\(last).gguf"
    }
  }
}

private func fiveDigits(_ number: Int) -> String { String(String(100_000 + number).dropFirst()) }
