import ComdFormats
import Foundation

/// The contents of an image folder and its subfolders. Every file is either an image or skipped
/// with a reason.
///
/// A file is identified by its first bytes, whatever its extension; damage further in shows when it
/// is decoded. Symbolic links are followed, and each folder is listed once.
public struct ImageListing: Sendable {
  /// Paths relative to the folder, in byte order.
  public private(set) var images: [FileName] = []
  /// The skipped files by reason, in byte order. A skipped folder is one entry and ends in `/`.
  public private(set) var skipped: [String: [FileName]] = [:]

  private let folder: String
  /// The number of all images, and of all skipped files by reason. Files whose names are not kept
  /// count, too.
  public private(set) var imageCount = 0
  private var skippedCounts: [String: Int] = [:]
  /// How many TIFF files have further pages, and the first of their names.
  private var paged: (count: Int, name: FileName)?
  private let keepsNames: Bool
  private static let namesShown = 3
  /// Most are TIFF files whose first page is only a thumbnail.
  private static let cameraRawExtensions: Set = [
    "3fr", "arw", "cr2", "cr3", "dcr", "dng", "erf", "iiq", "kdc", "mef", "mos", "nef", "nrw",
    "orf", "pef", "raf", "rw2", "sr2", "srf", "srw",
  ]

  /// - Throws: `unreadable` if the folder cannot be listed or has no image.
  public init(folder: String) throws(DataProblem) {
    self.folder = folder
    keepsNames = true
    var found: [FileName] = []
    try walk(members: nil) {
      found.append($0)
      return true
    }
    images = found.sorted()
    skipped = skipped.mapValues { $0.sorted() }
  }

  /// Lists a folder in memory that does not grow with its files: `images` stays empty, and
  /// `skipped` has only the names that `warnings` shows.
  ///
  /// - Parameters:
  ///   - members: the files and subfolders to list, as paths below the folder; nil for all of it.
  ///   - visit: called for each image, in no particular order, until it returns false.
  /// - Throws: `unreadable` if the folder cannot be listed or has no image.
  public init(folder: String, members: Set<FileName>? = nil, visit: (FileName) -> Bool)
    throws(DataProblem)
  {
    self.folder = folder
    keepsNames = false
    try walk(members: members, visit)
  }

  private mutating func walk(members: Set<FileName>?, _ visit: (FileName) -> Bool)
    throws(DataProblem)
  {
    var listed: Set<[UInt64]> = []
    // Linked folders come last, so that a folder with two paths is listed under its own.
    var pending = members == nil ? [""] : []
    var linked = [String]()
    for name in members?.sorted().map(\.text) ?? [] {
      if isFolder(folder + "/" + name) {
        pending.insert(name + "/", at: 0)
      } else if take(file: name), !visit(FileName(name)) {
        return
      }
    }
    while let prefix = pending.popLast() ?? linked.popLast() {
      var status = stat()
      guard stat(folder + "/" + prefix, &status) == 0, let entries = opendir(folder + "/" + prefix)
      else {
        let reason =
          errno == ENOTDIR
          ? "it is not a folder; pass the folder that contains the images"
          : String(cString: strerror(errno))
        if prefix.isEmpty { throw DataProblem(file: folder, .unreadable(reason)) }
        skip(prefix, "unreadable: \(reason)")
        continue
      }
      defer { closedir(entries) }
      guard listed.insert([UInt64(status.st_dev), UInt64(status.st_ino)]).inserted else {
        skip(prefix, "a link to a folder that is already listed")
        continue
      }
      var folders: [FileName] = []
      while let bytes = nextName(in: entries) {
        let name = prefix + String(decoding: bytes, as: UTF8.self)
        let path = folder + "/" + name
        let isFolder = stat(path, &status) == 0 && status.st_mode & S_IFMT == S_IFDIR
        if bytes.first == UInt8(ascii: ".") {
          skip(isFolder ? name + "/" : name, "hidden")
        } else if String(validating: bytes, as: UTF8.self) == nil {
          skip(name, "the name is not UTF-8: rename it")
        } else if isFolder {
          folders.append(FileName(name))
        } else if take(file: name), !visit(FileName(name)) {
          return
        }
      }
      for name in folders.sorted().map(\.text) {
        let isLink = lstat(folder + "/" + name, &status) == 0 && status.st_mode & S_IFMT == S_IFLNK
        if isLink { linked.append(name + "/") } else { pending.append(name + "/") }
      }
    }
    if imageCount == 0 {
      let lines = ["it has no images (\(ImageFormat.names))"] + warnings
      let inputs = members?.sorted().prefix(Self.namesShown).map { folder + "/" + $0.text }
      throw DataProblem(
        file: inputs?.joined(separator: ", ") ?? folder, .unreadable(lines.joined(separator: "\n")))
    }
  }

  /// Counts a file as an image or as skipped.
  ///
  /// - Returns: whether it is an image.
  private mutating func take(file name: String) -> Bool {
    let path = folder + "/" + name
    if let reason = Self.problem(with: path) {
      skip(name, reason)
      return false
    }
    imageCount += 1
    if ["tif", "tiff"].contains(fileExtension(path)), hasFurtherPages(tiff: path) {
      paged = ((paged?.count ?? 0) + 1, min(FileName(name), paged?.name ?? FileName(name)))
    }
    return true
  }

  /// The number of entries, used or skipped.
  public var files: Int { imageCount + skippedCounts.values.reduce(0, +) }

  /// One line for each reason, the most frequent first: how many files were skipped, and the first
  /// of them.
  public var warnings: [String] {
    skippedCounts.sorted { ($1.value, $0.key) < ($0.value, $1.key) }.map { reason, count in
      let names = skipped[reason, default: []].sorted()
      let shown = names.prefix(Self.namesShown).map(\.text.debugDescription)
      return "\(folder): skipped \(count) of \(files) files, \(reason) ("
        + (shown + (count > shown.count ? ["…"] : [])).joined(separator: ", ") + ")"
    } + [pagesWarning].compactMap(\.self)
  }

  /// Names the files of which only a part is read.
  public var pagesWarning: String? {
    paged.map {
      "\(folder): only the first page is read of \($0.count) TIFF files with several, such as "
        + "\($0.name.text); `tiffsplit` makes a file of each page"
    }
  }

  private mutating func skip(_ name: String, _ reason: String) {
    skippedCounts[reason, default: 0] += 1
    skipped[reason, default: []].append(FileName(name))
    if !keepsNames {
      skipped[reason] = skipped[reason].map { Array($0.sorted().prefix(Self.namesShown)) }
    }
  }

  /// Why a file is not an image to use; nil if it is one.
  private static func problem(with path: String) -> String? {
    if cameraRawExtensions.contains(fileExtension(path)) {
      return "camera raw: convert it to PNG or JPEG"
    }
    let start: Data
    do throws(FileFailure) {
      let file = try openFile(path)
      defer { try? file.close() }
      start = (try? file.read(upToCount: ImageFormat.signatureBytes)) ?? Data()
    } catch {
      // Without the file's name, so that all such files are counted together.
      if case .missing = error { return "a broken link" }
      return access(path, R_OK) == 0 ? "not a regular file" : "unreadable: check its permissions"
    }
    do throws(ImageFormat.Unsupported) {
      _ = try ImageFormat(of: [UInt8](start))
      return nil
    } catch {
      return error.isImage || hasImageExtension(path)
        ? "\(error.found): \(error.remedy)" : "not an image"
    }
  }
}

/// Whether the first directory of a TIFF or BigTIFF file points to another.
private func hasFurtherPages(tiff path: String) -> Bool {
  guard let file = try? openFile(path), let start = try? file.read(upToCount: 4), start.count == 4
  else { return false }
  defer { try? file.close() }
  func number(at offset: UInt64, bytes: Int) -> UInt64 {
    guard offset < 1 << 60, (try? file.seek(toOffset: offset)) != nil,
      let data = try? file.read(upToCount: bytes)
    else { return 0 }
    return (start[0] == UInt8(ascii: "I") ? data.reversed() : Array(data)).reduce(0) {
      $0 << 8 | UInt64($1)
    }
  }
  let isBigTIFF = number(at: 2, bytes: 2) == 43
  let offsetBytes = isBigTIFF ? 8 : 4
  let countBytes = isBigTIFF ? 8 : 2
  let entryBytes: UInt64 = isBigTIFF ? 20 : 12
  let directory = number(at: UInt64(offsetBytes), bytes: offsetBytes)
  let entries = number(at: directory, bytes: countBytes)
  let directoryEnd = directory &+ UInt64(countBytes) &+ entries &* entryBytes
  return number(at: directoryEnd, bytes: offsetBytes) != 0
}

/// The next name in an open folder as bytes, other than `.` and `..`.
private func nextName(in folder: OpaquePointer) -> [UInt8]? {
  let nameOffset = MemoryLayout<dirent>.offset(of: \.d_name) ?? 0
  while let entry = readdir(folder) {
    // The name is read in place, because an entry may be shorter than its type.
    let start = UnsafeRawPointer(entry) + nameOffset
    let count = strlen(start.assumingMemoryBound(to: CChar.self))
    let name = Array(UnsafeRawBufferPointer(start: start, count: count))
    if name != Array(".".utf8), name != Array("..".utf8) { return name }
  }
  return nil
}
