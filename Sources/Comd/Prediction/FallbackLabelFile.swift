import ComdBasics
import ComdBlobStore
import ComdFormats
import ComdMessages
import ComdPlatform
import Foundation

/// A file of labels to which the answers of a fallback are appended. Labels may name only images
/// below their own folder, so any other image is copied there.
final class FallbackLabelFile {
  /// Clients of `comd serve` must not fill the disk.
  private static let imageBytesMax = 4 << 30

  let path: String
  private let file: FileHandle
  private let reporter: Reporter
  private var imageFolder: String { (path as NSString).deletingPathExtension + "-images" }
  private let keepsImages: Bool
  /// A client that sends an image again must not make the file grow.
  private var written: Set<Digest> = []
  private var imageBytes = 0
  private var hasStopped = false
  private var hasSkipped = false

  /// - Parameter keepsImages: also those that are not files. Otherwise their lines have no `image`.
  init(_ path: String, keepsImages: Bool, _ reporter: Reporter) throws {
    self.path = path
    self.keepsImages = keepsImages
    self.reporter = reporter
    try requireRegularOrAbsent("--teacher-answers", path)
    try makeFolder(URL(filePath: path).deletingLastPathComponent().path)
    file = try openToAppend(path, mode: 0o600)
    // Nothing follows the last line break, unless a write was interrupted.
    let saved = try Data(contentsOf: URL(filePath: path), options: .alwaysMapped)
    let end = saved.lastIndex(of: UInt8(ascii: "\n")).map { $0 + 1 } ?? 0
    let rest = [UInt8](saved[end...])
    if rest.first == UInt8(ascii: "{"), (try? JSONParser.parse(rest, .strict)) == nil {
      try file.truncate(atOffset: UInt64(end))
    } else if !rest.isEmpty {
      try file.write(contentsOf: Data("\n".utf8))
    }
    for name in (try? FileManager.default.contentsOfDirectory(atPath: imageFolder)) ?? [] {
      let found = try? FileManager.default.attributesOfItem(atPath: imageFolder + "/" + name)
      imageBytes += found?[.size] as? Int ?? 0
    }
  }

  /// A failure is logged once, and ends the keeping, not the predictions.
  func add(_ answer: JSONValue, about image: InputImage, isCorrected: Bool = false) {
    guard !hasStopped, written.insert(image.digest).inserted else { return }
    do {
      var members: [(String, JSONValue)] = []
      if image.path != nil || keepsImages {
        members.append(("image", .string(try name(of: image))))
      }
      members.append(("answer", answer))
      members.append(("source", .string("teacher")))
      if isCorrected { members.append(("corrected", .bool(true))) }
      members.append(("digest", image.digest.json))
      try file.appendLine(.members(members), to: path)
    } catch {
      hasStopped = true
      reporter.warning("no more of the teacher's answers are kept in \(path): \(error)")
    }
  }

  /// As a label, a truncated answer would teach the next student to stop in mid-sentence.
  func skipTruncated() {
    if hasSkipped { return }
    hasSkipped = true
    reporter.warning("the teacher's answers that reach the token limit are not kept in \(path)")
  }

  private func name(of image: InputImage) throws -> String {
    if let original = image.path {
      let whole = URL(filePath: original).standardizedFileURL.path
      let folder = URL(filePath: path).standardizedFileURL.deletingLastPathComponent()
      if whole.hasPrefix(folder.path + "/") { return whole }
    }
    let bytes = try image.read()
    let name = "/\(image.digest.hex).\(try ImageFormat(of: bytes))"
    if !FileManager.default.fileExists(atPath: imageFolder + name) {
      imageBytes += bytes.count
      guard imageBytes <= Self.imageBytesMax else {
        throw ComdError.failed("\(imageFolder) has reached \(Self.imageBytesMax >> 30) GiB")
      }
      try requireNoLink(imageFolder)
      try requireNoLink(imageFolder + name)
      mkdir(imageFolder, 0o700)
      try write(Data(bytes), toFile: imageFolder + name)
    }
    return (imageFolder as NSString).lastPathComponent + name
  }
}
