import ComdBasics
import ComdBlobStore
import ComdLabeling
import ComdMessages
import ComdPlatform
import ComdTask
import ComdTaskRules
import Foundation

/// An output in which the image `NAME` with the answer `CLASS` is the link or copy `CLASS/NAME`.
/// torchvision's `ImageFolder` and `--labels` read this layout.
///
/// The images themselves are only read, and no content is ever lost: an earlier copy is deleted
/// only if one of the images still has its content.
struct ClassFolders: Sendable {
  /// File managers write these into any folder that is looked at, so they are not an edit.
  private static let viewerFiles: Set = [".DS_Store", "Thumbs.db", ".directory"]
  private static let nameBytesMax = 255
  private static let earlierSuffix = ".comd-earlier"

  private let path: String
  private let copies: Bool
  private let imageFolder: String
  private let choices: Set<String>

  /// - Throws: `invalidInput` if the task has no choices, if one is too long for a folder's name,
  ///   or if the path is a file, a mount point, the current directory, or overlaps with the images.
  init(at out: String, copies: Bool, images: ImageInputs, choices: [String]?) throws {
    guard let choices else {
      throw ComdError.invalidInput(
        "class folders need a task with --choices: for other answers, write JSON Lines or CSV")
    }
    if let long = choices.first(where: { Self.folderName($0).utf8.count > Self.nameBytesMax }) {
      throw ComdError.invalidInput(
        "the choice '\(long.prefix(40))…' is too long for a folder's name: write JSON Lines or CSV")
    }
    path = resolvedEvenIfAbsent(out)
    let replaced = [path, path + Self.earlierSuffix, path + AnswerOutput.partialSuffix]
    for input in images.paths {
      let place = resolved(input)
      guard !isWithin(path, place), !replaced.contains(where: { isWithin(place, $0) }) else {
        throw ComdError.invalidInput(
          "--out overlaps with \(input), so its links or copies would be taken for images: choose "
            + "a folder elsewhere")
      }
    }
    // An earlier process may have been killed between the two moves of `replace`.
    if access(path, F_OK) != 0 { rename(path + Self.earlierSuffix, path) }
    try Self.requireReplaceable(path, shownAs: out)
    self.copies = copies
    self.choices = Set(choices)
    imageFolder = resolved(images.root)
  }

  private static func requireReplaceable(_ path: String, shownAs out: String) throws {
    var own = stat()
    var parent = stat()
    guard stat(path, &own) == 0 else { return }
    guard own.st_mode & S_IFMT == S_IFDIR else {
      throw ComdError.invalidInput("--out: \(out) is a file; class folders need a folder")
    }
    guard stat(path + "/..", &parent) != 0 || parent.st_dev == own.st_dev else {
      throw ComdError.invalidInput("--out: \(out) is a mount point; name a folder inside of it")
    }
    guard !isWithin(resolved(FileManager.default.currentDirectoryPath), path) else {
      throw ComdError.invalidInput(
        "--out: \(out) is replaced as a whole, so it cannot contain the current directory; name a "
          + "new folder, such as --out sorted")
    }
  }

  /// The name of a class's folder. Slashes, control characters, percent signs and a leading dot are
  /// percent-encoded, so that different classes have different folders, and none is hidden.
  static func folderName(_ choice: String) -> String {
    choice.unicodeScalars.enumerated().map { place, scalar in
      let isReserved =
        scalar == "/" || scalar == "%" || scalar.value < 0x20 || (place == 0 && scalar == ".")
      return isReserved ? String(format: "%%%02X", scalar.value) : String(scalar)
    }.joined()
  }

  /// Creates the class folders in a new folder.
  func write(_ lines: AnswerOutput.Lines, to partial: String, _ reporter: Reporter) throws {
    try FileManager.default.createDirectory(atPath: partial, withIntermediateDirectories: true)
    let progress = reporter.progress(copies ? "copying" : "linking", unit: "images", total: nil)
    var placed = 0
    var contents: Set<ContentID> = []
    var leftOut = (count: 0, example: "")
    try lines { line in
      try Task.checkCancellation()
      // The lines of `comd predict` may have been edited, and must not lead out of the folder.
      guard case .string(let choice) = line.answer, choices.contains(choice),
        !line.image.split(separator: "/").contains(".."),
        Self.isFile(imageFolder + "/" + line.image)
      else {
        leftOut.count += 1
        leftOut.example = line.image
        return
      }
      try place(line.image, at: Self.folderName(choice) + "/" + line.image, in: partial)
      placed += 1
      if let content = line.digest.flatMap({ ContentID($0, radix: 16) }) {
        contents.insert(content)
      }
      progress.update(placed)
    }
    if leftOut.count > 0 {
      reporter.warning(
        "\(leftOut.count) images, such as \(leftOut.example), are in no class folder: they have no "
          + "valid answer, or no longer exist")
    }
    let kept = try keepLastCopies(in: partial, except: contents)
    if kept > 0 {
      reporter.warning(
        "\(kept) earlier copies are kept, because no image has their content any more")
    }
  }

  private func place(_ image: String, at entry: String, in partial: String) throws {
    let source = imageFolder + "/" + image
    let target = partial + "/" + entry
    guard !isWithin(resolved(source), path) else {
      throw ComdError.invalidInput(
        "\(source) is a link into --out, which is about to be replaced: choose another --out")
    }
    try makeParent(of: target)
    guard copies else {
      guard symlink(source, target) == 0 else { throw FileError(target, errno) }
      return
    }
    // An unchanged copy is not made again. Its size and time do not prove that it is unchanged,
    // because a camera without a clock gives all its files the same time.
    var original = stat()
    guard stat(source, &original) == 0 else { throw FileError(source, errno) }
    let earlier = path + "/" + entry
    let isUnchanged =
      Self.signature(of: earlier) == Self.signature(original)
      && FileManager.default.contentsEqual(atPath: earlier, andPath: resolved(source))
    if isUnchanged, link(earlier, target) == 0 { return }
    try FileManager.default.copyItem(atPath: resolved(source), toPath: target)
    utimensat(AT_FDCWD, target, [original.st_atim, original.st_mtim], 0)
  }

  /// Carries over the earlier copies whose originals have been deleted or overwritten, because they
  /// may be the only ones. If another image has taken a copy's name, its digest is added to it.
  ///
  /// - Parameter contents: those of the images that are in the new class folders.
  /// - Returns: the number of these copies.
  private func keepLastCopies(in partial: String, except contents: Set<ContentID>) throws -> Int {
    var kept = 0
    try Self.forEachEntry(in: path) { entry, status in
      var target = partial + "/" + entry
      var successor = stat()
      let isNameTaken = lstat(target, &successor) == 0
      let isCarriedOver = isNameTaken && successor.st_ino == status.st_ino
      guard status.st_mode & S_IFMT == S_IFREG, !isCarriedOver else { return }
      let earlier = path + "/" + entry
      let digest = try Digest(ofFile: earlier)
      if contents.contains(digest.contentID) { return }
      if isNameTaken { target = Self.path(target, taggedWith: digest.abbreviated) }
      try makeParent(of: target)
      if link(earlier, target) != 0, errno != EEXIST {
        try FileManager.default.copyItem(atPath: earlier, toPath: target)
      }
      kept += 1
    }
    return kept
  }

  /// Inserts a tag before the extension, and shortens the name if it would be too long.
  private static func path(_ path: String, taggedWith tag: String) -> String {
    let file = (path as NSString).lastPathComponent as NSString
    let ending = "." + tag + (file.pathExtension.isEmpty ? "" : "." + file.pathExtension)
    var stem = file.deletingPathExtension
    while !stem.isEmpty, (stem + ending).utf8.count > nameBytesMax { stem.removeLast() }
    return (path as NSString).deletingLastPathComponent + "/" + stem + ending
  }

  /// Moves new class folders to the output's place, and deletes the earlier ones.
  func replace(by partial: String) throws {
    let earlier = path + Self.earlierSuffix
    if access(path, F_OK) == 0 {
      try? FileManager.default.removeItem(atPath: earlier)
      guard rename(path, earlier) == 0 else { throw FileError(path, errno) }
    }
    guard rename(partial, path) == 0 else { throw FileError(path, errno) }
    try? FileManager.default.removeItem(atPath: earlier)
  }

  /// A number that changes if a file in the folder is added, removed, moved or written. It is nil
  /// if the folder is absent or has no files.
  static func fingerprint(of folder: String) throws -> String? {
    var sum: UInt64?
    try forEachEntry(in: folder) { entry, status in
      sum = (sum ?? 0) &+ Digest(hashing: Array("\(entry)/\(signature(status))".utf8)).contentID
    }
    return sum.map { String($0, radix: 16) }
  }

  /// Visits every file and link below a folder, without following links.
  private static func forEachEntry(
    in folder: String, below prefix: String = "", _ visit: (_ entry: String, stat) throws -> Void
  ) throws {
    if prefix.isEmpty, access(folder, F_OK) != 0 { return }
    for name in try FileManager.default.contentsOfDirectory(atPath: folder + "/" + prefix)
    where !viewerFiles.contains(name) {
      let entry = prefix + name
      var status = stat()
      guard lstat(folder + "/" + entry, &status) == 0 else {
        throw FileError(folder + "/" + entry, errno)
      }
      if status.st_mode & S_IFMT == S_IFDIR {
        try forEachEntry(in: folder, below: entry + "/", visit)
      } else {
        try visit(entry, status)
      }
    }
  }

  private static func isFile(_ path: String) -> Bool {
    var status = stat()
    return stat(path, &status) == 0 && status.st_mode & S_IFMT == S_IFREG
  }

  private static func signature(of path: String) -> String? {
    var status = stat()
    return lstat(path, &status) == 0 ? signature(status) : nil
  }

  private static func signature(_ status: stat) -> String {
    let time = status.st_mtim
    return "\(status.st_mode & S_IFMT) \(status.st_size) \(time.tv_sec).\(time.tv_nsec)"
  }

  private func makeParent(of path: String) throws {
    try FileManager.default.createDirectory(
      atPath: (path as NSString).deletingLastPathComponent, withIntermediateDirectories: true)
  }
}

/// The absolute path without symbolic links, of a file that need not exist yet.
private func resolvedEvenIfAbsent(_ path: String) -> String {
  if access(path, F_OK) == 0 { return resolved(path) }
  let parent = resolvedEvenIfAbsent((path as NSString).deletingLastPathComponent)
  return absolutePath(parent + "/" + (path as NSString).lastPathComponent)
}

private func isWithin(_ path: String, _ folder: String) -> Bool {
  path.split(separator: "/").starts(with: folder.split(separator: "/"))
}
