package import ComdBlobStore
package import ComdData
import ComdFormats
package import ComdMessages
import ComdPlatform
import Foundation

/// The user's models and images, which are served as blobs without being copied.
///
/// Each file is read once. `RUN/inventory.tsv` keeps its digest, size and modification time, and
/// for an image its dimensions or why it cannot be decoded, so that a restart reads only changed
/// files. The last line is `end` and the number of entries; without it a restart checks all files.
package final class FileDigestCache: Sendable {
  /// The result of decoding a file as an image.
  enum ImageState: Hashable, Sendable {
    case size(width: Int, height: Int)
    case unreadable(reason: String)
  }

  struct Entry: Hashable, Sendable {
    var digest: Digest
    var size: Int64
    /// Modification time, in seconds since 1970.
    var changed: Double
    /// Nil for a file that was not read as an image.
    var image: ImageState?
  }

  private struct State {
    var byPath: [FileName: Entry] = [:]
    var paths: [Digest: String] = [:]
    /// Blobs whose file has changed, and the earliest time to check it again.
    var lost: [Digest: ContinuousClock.Instant] = [:]
    var unsaved = false
    var savedAt = ContinuousClock.now
  }

  /// The maximum aspect ratio. Models resize the shorter edge to a fixed length, which would make a
  /// narrower image enormous.
  private static let aspectMax = 200

  private let path: String
  private let blobs: BlobFolder
  private let state: Mutex<State>
  /// Whether the saved inventory was complete, so that all previously hashed files can be served.
  package let isWhole: Bool

  /// - Parameter blobs: stores images that are embedded in their records.
  package init(path: String, blobs: BlobFolder) {
    self.path = path
    self.blobs = blobs
    var initial = State()
    let text = (try? String(contentsOfFile: path, encoding: .utf8)) ?? ""
    let lines = text[...].utf8.split(separator: UInt8(ascii: "\n")).map(Substring.init)
    for line in lines {
      // If a line cannot be parsed, its file is just hashed again.
      guard let (file, entry) = parsed(line) else { continue }
      initial.byPath[FileName(file)] = entry
      initial.paths[entry.digest] = file
    }
    isWhole = lines.last.map { $0 + "\n" } == Self.end(initial.byPath.count)
    state = Mutex(initial)
  }

  private static func end(_ count: Int) -> String { "end\t\(count)\n" }

  /// The digest of a file, from the cache if the file is unchanged. Follows symbolic links.
  package func digest(
    ofFile file: String, hash: (String) throws -> Digest = Digest.init(ofFile:)
  ) throws -> Digest {
    let status = try FileStatus(file)
    if let known = known(file, status) { return known.digest }
    let digest = try hash(file)
    remember(file, Entry(digest: digest, size: status.size, changed: status.changed))
    return digest
  }

  /// The digest of an image, after checking that it can be decoded.
  ///
  /// - Throws: if the name, the file or the image is invalid.
  package func digest(ofImage name: String, in folder: ImageFolder) throws(DataProblem.Kind)
    -> Digest
  {
    let entry = try image(name, in: folder)
    guard case .unreadable(let reason) = entry.image else { return entry.digest }
    throw .imageUnreadable(name, reason)
  }

  /// The digests of images, or why they cannot be used. Reads and decodes them on all cores.
  package func digests(
    ofImages names: [String], in folder: ImageFolder
  ) -> [FileName: Result<Digest, DataProblem.Kind>] {
    let names = Array(Set(names.map(FileName.init)))
    let results = concurrentMap(names, chunk: 1 + names.count / 256) {
      name -> Result<Digest, DataProblem.Kind> in
      Result { () throws(DataProblem.Kind) -> Digest in try digest(ofImage: name.text, in: folder) }
    }
    return Dictionary(uniqueKeysWithValues: zip(names, results))
  }

  /// An image's entry. Reads and decodes the image unless its file is known and unchanged.
  private func image(_ name: String, in folder: ImageFolder) throws(DataProblem.Kind) -> Entry {
    if let bytes = try inlineImage(name) { return try store(bytes, name) }
    let file = try folder.file(name)
    guard let status = try? FileStatus(file) else { throw .imageMissing(name) }
    if let known = known(file, status), known.image != nil { return known }
    guard status.size <= InputImage.fileBytesMax else {
      throw .imageUnreadable(name, InputImage.tooLarge)
    }
    guard let data = FileManager.default.contents(atPath: file) else { throw .imageMissing(name) }
    let bytes = [UInt8](data)
    do throws(ImageFormat.Unsupported) {
      _ = try ImageFormat(of: bytes)
    } catch {
      // Not cached: the library may be installed before the next start.
      if error.lacksLibrary { throw .imageUnreadable(name, "\(error.found); \(error.remedy)") }
    }
    let entry = decode(bytes, name, changed: status.changed)
    remember(file, entry)
    return entry
  }

  private func decode(_ bytes: [UInt8], _ name: String, changed: Double) -> Entry {
    var entry = Entry(digest: Digest(hashing: bytes), size: Int64(bytes.count), changed: changed)
    do throws(FormatError) {
      // Scaled decoding reads the whole file, too.
      let image = try Image.decode(bytes, name: name, downTo: 1).fullSize
      let short = min(image.width, image.height)
      let long = max(image.width, image.height)
      entry.image =
        long > Self.aspectMax * short
        ? .unreadable(
          reason: "it is \(image.width)×\(image.height) pixels, too narrow for the limit of "
            + "\(Self.aspectMax):1; crop it")
        : .size(width: image.width, height: image.height)
    } catch {
      entry.image = .unreadable(reason: "it \(error.problem); \(error.remedy)")
    }
    return entry
  }

  /// Stores an image that was embedded in its record.
  private func store(_ bytes: [UInt8], _ name: String) throws(DataProblem.Kind) -> Entry {
    let entry = decode(bytes, name, changed: 0)
    guard case .size = entry.image else { return entry }
    do {
      try blobs.put(bytes)
    } catch {
      throw .imageUnreadable(name, "\(error)")
    }
    return entry
  }

  private func known(_ file: String, _ status: FileStatus) -> Entry? {
    state.withLock { state in
      guard let entry = state.byPath[FileName(file)], entry.size == status.size,
        entry.changed == status.changed
      else { return nil }
      state.paths[entry.digest] = file
      return entry
    }
  }

  private func remember(_ file: String, _ entry: Entry) {
    state.withLock { state in
      state.byPath[FileName(file)] = entry
      state.paths[entry.digest] = file
      state.lost[entry.digest] = nil
      state.unsaved = true
    }
  }

  /// Path and size of a blob that is a user's file; nil if the file has been changed or removed.
  package func file(of digest: Digest) -> (path: String, size: Int64)? {
    let known = state.withLock { state in
      state.lost[digest].map { .now < $0 } == true
        ? nil
        : state.paths[digest].flatMap { file in state.byPath[FileName(file)].map { (file, $0) } }
    }
    guard let (file, entry) = known else { return nil }
    if entry.digest == digest, isUnchanged(file, entry) { return (file, entry.size) }
    // Do not reread it on every request. Its folder may be only briefly unavailable.
    state.withLock { $0.lost[digest] = .now + .seconds(10) }
    return nil
  }

  /// The path from which this content was read, even if the file has since changed.
  package func path(of digest: Digest) -> String? { state.withLock { $0.paths[digest] } }

  /// Replaces digests in the text with file paths. Workers identify files only by digest.
  package func withNames(_ text: String) -> String {
    let digests = text.matches(of: /\b[0-9a-f]{12}\b/).compactMap { match in
      UInt64(match.output, radix: 16).map { (match.range, $0) }
    }
    if digests.isEmpty { return text }
    let paths = state.withLock { $0.paths }
    var named = text
    for (range, beginning) in digests.reversed() {
      // Messages abbreviate a digest to its first 48 bits.
      guard let path = paths.first(where: { $0.key.words.0 >> 16 == beginning })?.value else {
        continue
      }
      named.replaceSubrange(range, with: path)
    }
    return named
  }

  /// Whether workers can still fetch this content.
  package func isAvailable(_ digest: Digest) -> Bool {
    file(of: digest) != nil || blobs.has(digest)
  }

  /// The content of a user's file, or of a blob that the run has stored.
  ///
  /// It is verified: the inventory of someone else's run may name any of this user's files.
  package func content(of digest: Digest) throws -> [UInt8] {
    guard let file = file(of: digest) else { return try blobs.read(digest) }
    let bytes = [UInt8](try Data(contentsOf: URL(filePath: file.path)))
    return Digest(hashing: bytes) == digest ? bytes : try blobs.read(digest)
  }

  /// The number of cached digests.
  package var count: Int { state.withLock { $0.byPath.count } }

  /// The longer edge of every image, in pixels.
  package var imageEdges: [Int] {
    state.withLock {
      $0.byPath.values.compactMap { entry in
        if case .size(let width, let height) = entry.image { max(width, height) } else { nil }
      }
    }
  }

  /// Updates the paths of missing images after their folder has moved. Their contents are not
  /// reread: workers verify what they receive.
  ///
  /// - Parameter folder: the image folder in the current settings.
  func relocate(to folder: String) {
    state.withLock { state in
      let images = state.byPath.filter { file, entry in
        entry.image != nil && (try? FileStatus(file.text)) == nil
      }
      // Some may have been deleted: any image that is found reveals how the path has changed.
      let folders = images.keys.sorted().prefix(100).lazy.compactMap { name -> Substring? in
        let file = name.text
        let parts = file.split(separator: "/")
        return parts.indices.map { parts.suffix($0 + 1).joined(separator: "/") }
          .first { (try? FileStatus(folder + "/" + $0)) != nil }
          .map { file.dropLast($0.count) }
      }
      guard let before = folders.first else { return }
      for (file, entry) in images where file.text.hasPrefix(before) {
        let moved = folder + "/" + file.text.dropFirst(before.count)
        guard let status = try? FileStatus(moved), status.size == entry.size else { continue }
        var entry = entry
        entry.changed = status.changed
        state.byPath[file] = nil
        state.byPath[FileName(moved)] = entry
        state.paths[entry.digest] = moved
        state.unsaved = true
      }
    }
  }

  /// Files that have been changed or removed since they were read. Ignores unreadable images, which
  /// are never used, and moved files that have been read at their new path.
  package func changedFiles() -> [String] {
    let (entries, paths) = state.withLock { ($0.byPath, $0.paths) }
    return entries.filter { file, entry in
      if case .unreadable = entry.image { return false }
      if isUnchanged(file.text, entry) { return false }
      guard let other = paths[entry.digest], FileName(other) != file,
        let moved = entries[FileName(other)], moved.digest == entry.digest
      else { return true }
      return !isUnchanged(other, moved)
    }.keys.sorted().map(\.text)
  }

  /// Forgets a file that no worker needs any more.
  func forget(_ file: String) {
    state.withLock { state in
      guard let digest = state.byPath.removeValue(forKey: FileName(file))?.digest else { return }
      state.paths[digest] = nil
      state.lost[digest] = nil
    }
  }

  /// Forgets the files that have been changed or removed, before a run depends on them.
  package func forgetChangedFiles() {
    let changed = changedFiles()
    state.withLock { state in
      for file in changed { state.byPath[FileName(file)] = nil }
      state.unsaved = state.unsaved || !changed.isEmpty
    }
  }

  /// Whether the file's content is unchanged; rehashes it if only its modification time differs.
  private func isUnchanged(_ file: String, _ entry: Entry) -> Bool {
    guard let status = try? FileStatus(file), status.size == entry.size else { return false }
    if status.changed == entry.changed { return true }
    guard (try? Digest(ofFile: file)) == entry.digest else { return false }
    var entry = entry
    entry.changed = status.changed
    remember(file, entry)
    return true
  }

  /// Writes the entries if there are new ones, replacing the file atomically.
  package func save() throws {
    let text = state.withLock { state -> String? in
      guard state.unsaved else { return nil }
      state.unsaved = false
      state.savedAt = .now
      return state.byPath.sorted { $0.key < $1.key }.map { line($1, $0.text) }.joined()
        + Self.end(state.byPath.count)
    }
    guard let text else { return }
    do { try Data(text.utf8).write(to: URL(filePath: path), options: .atomic) } catch {
      state.withLock { $0.unsaved = true }
      throw error
    }
  }

  /// Saves at most once a minute, so that a restart repeats little work.
  package func saveNowAndThen() throws {
    if ContinuousClock.now - state.withLock({ $0.savedAt }) > .seconds(60) { try save() }
  }
}

/// `digest, size, changed, image, path`, separated by tabs; `image` is `WIDTHxHEIGHT`, `!` and
/// why it cannot be decoded, or empty for other files.
private func line(_ entry: FileDigestCache.Entry, _ file: String) -> String {
  let image =
    switch entry.image {
    case .size(let width, let height): "\(width)x\(height)"
    case .unreadable(let reason):
      "!" + reason.map { $0 == "\t" || $0.isNewline ? " " : $0 }
    case nil: ""
    }
  return "\(entry.digest.hex)\t\(entry.size)\t\(entry.changed)\t\(image)\t\(file)\n"
}

private func parsed(_ line: Substring) -> (file: String, entry: FileDigestCache.Entry)? {
  let fields = line.utf8.split(
    separator: UInt8(ascii: "\t"), maxSplits: 4, omittingEmptySubsequences: false
  ).map(Substring.init)
  guard fields.count == 5, let digest = Digest(hex: fields[0]), let size = Int64(fields[1]),
    let changed = Double(fields[2]), changed.isFinite
  else { return nil }
  var entry = FileDigestCache.Entry(digest: digest, size: size, changed: changed)
  if fields[3].hasPrefix("!") {
    entry.image = .unreadable(reason: String(fields[3].dropFirst()))
  } else if !fields[3].isEmpty {
    let edges = fields[3].split(separator: "x").compactMap { Int($0) }
    guard edges.count == 2, edges.allSatisfy((1...1 << 20).contains) else { return nil }
    entry.image = .size(width: edges[0], height: edges[1])
  }
  return (String(fields[4]), entry)
}

/// Size and modification time of a regular file; links are followed.
private struct FileStatus {
  var size: Int64
  var changed: Double

  init(_ file: String) throws {
    var status = stat()
    guard stat(file, &status) == 0 else {
      throw BlobError.io(path: file, reason: String(cString: strerror(errno)))
    }
    guard status.st_mode & S_IFMT == S_IFREG else {
      throw BlobError.io(path: file, reason: "it is not a regular file")
    }
    size = Int64(status.st_size)
    changed = Double(status.st_mtim.tv_sec) + Double(status.st_mtim.tv_nsec) / 1e9
  }
}
