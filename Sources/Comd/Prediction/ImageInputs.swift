import ComdData
import ComdPlatform
import Foundation

/// The folders and the files of images that a command is given.
///
/// An image is named by its path below `root`. For one folder, that is the folder itself, and
/// otherwise the deepest folder that contains all inputs. So `photos/a.jpg` is named `a.jpg`,
/// whether it is given alone or with its folder.
package struct ImageInputs: Sendable {
  let root: String
  /// The inputs as paths below `root`, of which none is inside another; nil for all of `root`.
  let members: Set<FileName>?

  package init(folder: String) {
    root = folder
    members = nil
  }

  /// - Precondition: there is at least one path.
  package init(_ paths: [String]) {
    func isFolder(_ path: String) -> Bool {
      var status = stat()
      return stat(path, &status) == 0 && status.st_mode & S_IFMT == S_IFDIR
    }
    if paths.count == 1, isFolder(paths[0]) {
      root = paths[0]
      members = nil
      return
    }
    // Strings would be equal if they differ only in their Unicode normalization, and files are not.
    let inputs = paths.map { Self.components(of: absolutePath($0)) }
    var common = isFolder(paths[0]) ? inputs[0] : Array(inputs[0].dropLast())
    for input in inputs { common = zip(common, input).prefix { $0 == $1 }.map(\.0) }
    let names = Set(inputs.map { Self.joined($0.dropFirst(common.count)) })
    root = "/" + Self.joined(common[...]).text
    let isWhole = names.contains(FileName(""))
    members = isWhole ? nil : names.filter { !Self.hasFolder(of: $0.text, in: names) }
  }

  /// The path of each input.
  var paths: [String] { members?.sorted().map { root + "/" + $0.text } ?? [root] }

  /// Whether a path below `root` is one of the inputs, or is inside of one.
  func contains(_ name: String) -> Bool {
    members.map { $0.contains(FileName(name)) || Self.hasFolder(of: name, in: $0) } ?? true
  }

  private static func hasFolder(of name: String, in names: Set<FileName>) -> Bool {
    let parts = components(of: name)
    return parts.indices.dropFirst().contains { names.contains(joined(parts[..<$0])) }
  }

  private static func components(of path: String) -> [FileName] {
    path.utf8.split(separator: UInt8(ascii: "/")).map {
      FileName(String(decoding: $0, as: UTF8.self))
    }
  }

  private static func joined(_ components: ArraySlice<FileName>) -> FileName {
    FileName(components.map(\.text).joined(separator: "/"))
  }
}
