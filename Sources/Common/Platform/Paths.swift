public import Foundation

// Foundation's `URL` disagrees with the shell: it ignores `HOME`, and it removes `link/..` from a
// relative path without following the link. Paths from users are therefore resolved here.

/// The absolute path of the file that a shell would open for `path`. The file need not exist.
///
/// A leading `~` is `HOME`, and `~NAME` is that user's home folder. `..` after a symbolic link is
/// the parent of the link's target. Other links are kept.
///
/// - Parameters:
///   - folder: the absolute path at which a relative path starts.
///   - home: the value of `HOME`.
/// - Returns: a path without `.`, `..`, doubled slashes or a trailing slash.
public func absolutePath(
  _ path: String, from folder: String = FileManager.default.currentDirectoryPath,
  home: String? = ProcessInfo.processInfo.environment["HOME"]
) -> String {
  var whole = path
  if let first = components(of: path).first, path.utf8.first == UInt8(ascii: "~") {
    let user = String(first.unicodeScalars.dropFirst())
    let found = user.isEmpty && home?.isEmpty == false ? home : homeFolder(of: user)
    if let found { whole = ([found] + components(of: path).dropFirst()).joined(separator: "/") }
  }
  if whole.utf8.first != UInt8(ascii: "/") { whole = folder + "/" + whole }
  var parts: [String] = []
  for part in components(of: whole) where part != "." {
    if part == ".." {
      parts = (linkTarget(joined(parts)).map(components) ?? parts).dropLast()
    } else {
      parts.append(part)
    }
  }
  return joined(parts)
}

/// `path` in a form that Foundation and the system read alike: absolute if it starts with `~` or
/// steps back from a folder that it names, otherwise unchanged.
public func unambiguousPath(_ path: String) -> String {
  let stepsBack = components(of: path).drop { $0 == "." || $0 == ".." }.contains("..")
  return stepsBack || path.utf8.first == UInt8(ascii: "~") ? absolutePath(path) : path
}

/// The folder in which comd keeps what it knows about the user's runs, but must not put into
/// folders that they may share. It need not exist.
public func stateFolder(environment: [String: String] = ProcessInfo.processInfo.environment)
  -> String
{
  let chosen = environment["XDG_STATE_HOME"].flatMap { $0.hasPrefix("/") ? $0 : nil }
  return absolutePath((chosen ?? "~/.local/state") + "/comd", home: environment["HOME"])
}

private func components(of path: String) -> [String] {
  path.utf8.split(separator: UInt8(ascii: "/")).map { String(decoding: $0, as: UTF8.self) }
}

private func joined(_ components: [String]) -> String { "/" + components.joined(separator: "/") }

/// Nil if the path is not a symbolic link, or the link is broken.
private func linkTarget(_ path: String) -> String? {
  var status = stat()
  guard lstat(path, &status) == 0, status.st_mode & S_IFMT == S_IFLNK,
    let real = realpath(path, nil)
  else { return nil }
  defer { free(real) }
  return String(cString: real)
}

/// Looks up a user's home folder in the user database, and returns nil if there is no such user.
/// The empty name is this process's user.
private func homeFolder(of user: String) -> String? {
  withUnsafeTemporaryAllocation(of: CChar.self, capacity: 16_384) { buffer in
    guard let start = buffer.baseAddress else { return nil }
    var entry = passwd()
    var found: UnsafeMutablePointer<passwd>?
    _ =
      user.isEmpty
      ? getpwuid_r(getuid(), &entry, start, buffer.count, &found)
      : getpwnam_r(user, &entry, start, buffer.count, &found)
    return found == nil ? nil : entry.pw_dir.map { String(cString: $0) }
  }
}

/// A text as one word of a shell command, in quotes if it needs them.
public func shellWord(_ text: String) -> String {
  // In a string's characters, a quote or a semicolon can merge with its neighbor.
  let scalars = text.unicodeScalars
  let isPlain = scalars.allSatisfy {
    Character($0).isLetter || Character($0).isNumber || "_./:=,@%+-".unicodeScalars.contains($0)
  }
  if isPlain, !text.isEmpty { return text }
  return "'" + scalars.map { $0 == "'" ? #"'\''"# : String($0) }.joined() + "'"
}
