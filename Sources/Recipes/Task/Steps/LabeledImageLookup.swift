import ComdBlobStore
import ComdCoordinatorRuntime
import ComdData
import ComdMessages
import Foundation

/// Finds the images that a label may be for.
///
/// A path may start at the folder of images or at that of the labels. A file name alone is enough,
/// and so is a name without its extension. Where these rules lead to different images, all of them
/// are returned, because guessing would give an image the label of its namesake.
struct LabeledImageLookup {
  /// The extensions that are tried for an image beside its labels, whose folder is not listed.
  private static let extensions = ["jpg", "jpeg", "png", "webp", "tif", "tiff", "bmp"]
    .flatMap { [$0, $0.uppercased()] }

  private let images: ImageFolder
  /// The names of the folder's images: by their real path, and by their file name alone.
  private let byPath: [String: String]
  private let byFileName: [String: [String]]
  /// The same by their name without its extension, and by their file name without it.
  private let byStem: [String: [String]]
  private let byFileStem: [String: [String]]
  /// The same by the number that is their file name. Spreadsheets drop the leading zeros of IDs.
  private let byNumber: [UInt64?: [String]]

  /// - Parameter names: of all images in the folder.
  init(_ images: ImageFolder, names: [String]) {
    func stem(_ name: String) -> String { (name as NSString).deletingPathExtension }
    self.images = images
    let root = realPath(images.path)
    byPath = Dictionary(names.map { (root + "/" + $0, $0) }) { first, _ in first }
    byFileName = Dictionary(grouping: names, by: lastPart)
    byStem = Dictionary(grouping: names, by: stem)
    byFileStem = Dictionary(grouping: names) { stem(lastPart(of: $0)) }
    byNumber = Dictionary(grouping: names) { UInt64(stem(lastPart(of: $0))) }
  }

  /// The images that a record may name: one, or two of different content if it is ambiguous.
  ///
  /// - Parameters:
  ///   - labels: the path of the record's file.
  ///   - origin: the folder of images that a file of predictions is about.
  /// - Returns: names relative to the folder of images, or absolute paths outside of it.
  /// - Throws: if there is no such image.
  func names(of record: LabelRecord, in labels: String, predictedIn origin: String?)
    throws(DataProblem.Kind) -> [String]
  {
    if let file = origin.map({ $0 + "/" + record.image }), fileSize(file) != nil {
      // A prediction is about that file, even if another image has the same name.
      let namesakes = (try? candidates(for: record.image, in: labels)) ?? []
      if let copy = namesakes.first(where: { haveSameContent(path(of: $0), file) }) {
        return [copy]
      }
      return try candidates(for: file, in: labels)
    }
    let all = try candidates(for: record.image, in: labels)
    guard all.count > 1, let first = all.first else { return all }
    if let digest = record.digest {
      let match = all.first { (try? Digest(ofFile: path(of: $0)))?.hex.hasPrefix(digest) == true }
      return [match ?? first]
    }
    let other = all.dropFirst().first { !haveSameContent(path(of: $0), path(of: first)) }
    return [first, other].compactMap(\.self)
  }

  /// The images of the first rule that finds any.
  private func candidates(for written: String, in labels: String) throws(DataProblem.Kind)
    -> [String]
  {
    let relative = String(written.trimmingPrefix("./"))
    let beside = labelFolder(labels) + "/" + relative
    let rules: [() -> [String]] = [
      { existing([relative, beside]) },
      { byFileName[written] ?? [] },
      { namesInLabelStudio(written) },
      {
        (byStem[relative] ?? byFileStem[relative] ?? [])
          + existing(Self.extensions.map { beside + "." + $0 })
      },
      { UInt64(written).flatMap { byNumber[$0] } ?? [] },
      // `csvCell` inserts a space, so that no spreadsheet takes a part of the name for a formula.
      { existing([relative.replacing(/([;\t\r\n]"*) ([=+@-])/) { $0.1 + $0.2 }]) },
    ]
    for rule in rules {
      let found = rule()
      if !found.isEmpty { return found }
    }
    // This throws the reason why the name leads to no file.
    return [try images.file(relative)]
  }

  /// The names of those of these paths that lead to a file.
  private func existing(_ paths: [String]) -> [String] {
    paths.compactMap { try? images.file($0) }.map { file in
      let inside = file.hasPrefix(images.path + "/") ? file.dropFirst(images.path.count) : nil
      return byPath[inside.map { realPath(images.path) + $0 } ?? realPath(file)] ?? file
    }
  }

  /// Label Studio names an image by its place on the server or in a bucket. It puts eight hex
  /// digits before the name of an upload, and replaces its spaces.
  private func namesInLabelStudio(_ written: String) -> [String] {
    guard written.hasPrefix("/data/") || written.contains("://") else { return [] }
    var path = (written.removingPercentEncoding ?? written).replacing("?d=", with: "")
    if path.contains("/upload/") { path.replace(/\/[0-9a-f]{8}-([^\/]+)$/) { "/" + $0.1 } }
    let file = lastPart(of: path)
    let names = byFileName[file] ?? byFileName[file.replacing("_", with: " ")] ?? []
    let longest = names.filter { path.hasSuffix("/" + $0) }.max { $0.count < $1.count }
    return longest.map { [$0] } ?? names
  }

  private func path(of name: String) -> String {
    name.hasPrefix("/") ? name : images.path + "/" + name
  }

  private func haveSameContent(_ a: String, _ b: String) -> Bool {
    a == b || FileManager.default.contentsEqual(atPath: realPath(a), andPath: realPath(b))
  }
}

private func realPath(_ path: String) -> String {
  URL(filePath: path).resolvingSymlinksInPath().path
}
