import ComdFormats
import Foundation

/// A dataset's image folder. Resolves the image names in its records.
///
/// Symbolic links are followed. A name may also be an image itself, as a data URL:
/// `inlineImage`.
public struct ImageFolder: Sendable {
  public let path: String
  /// The allowed folders, each as written and with symbolic links resolved.
  private let bases: [String]

  /// - Parameter roots: additional allowed folders for images with absolute paths.
  public init(_ path: String, roots: [String] = []) {
    self.path = path
    bases = ([path] + roots).flatMap { folder in
      [normalized(folder), withLinksResolved(folder)].compactMap(\.self)
    }
  }

  /// The path of the image with this name, which is an existing regular file.
  ///
  /// The name is a path relative to the folder, or an absolute path (or `file://` URL) in the
  /// folder or one of the roots. If no such file exists, backslashes are replaced with slashes. The
  /// last fallback is a unique match under Unicode normalization: accents may be composed or, as on
  /// macOS, decomposed.
  ///
  /// - Throws: `imageOutside`, `imageMissing`, `imageUnreadable`, or `imageRemote` for a web URL.
  public func file(_ name: String) throws(DataProblem.Kind) -> String {
    if DataURL.matches(name) { throw .imageUnreadable(name, "it is a data URL, not a file") }
    if name.utf8.starts(with: "http://".utf8) || name.utf8.starts(with: "https://".utf8) {
      throw .imageRemote(name)
    }
    try RecordLimit.pathBytes.check(name.utf8.count)
    if let file = try existing(name, shown: name) { return file }
    let slashed = name.replacing("\\", with: "/")
    if slashed != name, let file = try existing(slashed, shown: name) { return file }
    var found: [String] = []
    for other in FileName(slashed).lookalikes {
      if let file = try existing(other.text, shown: name) { found.append(file) }
    }
    if found.count > 1 { throw .imageAmbiguous(name) }
    guard let file = found.first else { throw .imageMissing(name) }
    return file
  }

  /// The path of an existing file; nil if there is none.
  private func existing(_ name: String, shown: String) throws(DataProblem.Kind) -> String? {
    let file = try place(name, shown: shown)
    do throws(FileFailure) {
      try checkFile(file)
      return file
    } catch {
      if case .missing = error { return nil }
      throw .imageUnreadable(shown, error.description)
    }
  }

  private func place(_ name: String, shown: String) throws(DataProblem.Kind) -> String {
    var name = name
    if name.utf8.starts(with: "file://".utf8) {
      let path = name.dropFirst(7).drop { $0 != "/" }
      name = path.removingPercentEncoding ?? String(path)
    }
    let isWhole = name.utf8.first == UInt8(ascii: "/")
    let dot = UInt8(ascii: ".")
    guard isWhole || zip(name.utf8, name.utf8.dropFirst()).contains(where: { $0 == (dot, dot) })
    else { return path + "/" + name }
    let file = normalized(isWhole ? name : path + "/" + name)
    if isWithin(file) { return file }
    if let real = withLinksResolved(file), isWithin(real) { return real }
    throw .imageOutside(shown)
  }

  private func isWithin(_ file: String) -> Bool {
    bases.contains { base in
      file.utf8.starts(with: base.utf8)
        && (base == "/" || file.utf8.dropFirst(base.utf8.count).first == UInt8(ascii: "/"))
    }
  }
}

/// The absolute path, without `.`, `..` and doubled slashes.
private func normalized(_ path: String) -> String {
  let whole =
    path.hasPrefix("/") ? path : FileManager.default.currentDirectoryPath + "/" + path
  var parts: [Substring] = []
  for part in whole.split(separator: "/") where part != "." {
    if part == ".." { _ = parts.popLast() } else { parts.append(part) }
  }
  return "/" + parts.joined(separator: "/")
}

/// The path with symbolic links resolved; nil if nothing exists there.
private func withLinksResolved(_ path: String) -> String? {
  guard let real = realpath(path, nil) else { return nil }
  defer { free(real) }
  return String(cString: real)
}
