import ComdBasics
import ComdBlobStore
import ComdMessages
import ComdStore
import Foundation

/// Compares the lines that a file of predictions already has with the folder as it is now.
///
/// An answer belongs to the content of an image, and not to its name. The line of a moved or
/// renamed file gets the new name, and that of a replaced file is removed. So is a line that only
/// stands in for a teacher that could not be asked.
struct EarlierPredictions {
  /// What becomes of the line of an image that is no longer in the folder.
  enum DeletedImages: Sendable {
    /// The user may have moved finished images away, and still want their answers.
    case keepLines
    case removeLines
  }

  /// A line whose image is not under its name any more.
  private struct Orphan {
    var line: Int
    var name: String
    /// Whether another image has that name now.
    var isReplaced: Bool
  }

  private let images: ImageInputs
  private var folder: String { images.root }
  private let file: PredictionFile
  /// The images of the folder that have no line yet.
  private let unanswered: NameQueue
  private let reporter: Reporter
  /// By the digest of their image; nil for a line that has none.
  private var orphans: [String?: [Orphan]] = [:]
  private var edits: [Int: PredictionFile.Edit] = [:]
  private var answered = 0

  /// Brings a file up to date with its folder, and takes the images that it has out of the queue.
  ///
  /// - Returns: the number of those images.
  static func reconcile(
    _ file: inout PredictionFile, with images: ImageInputs, unanswered: NameQueue,
    deleted: DeletedImages, now: Date = .now, _ reporter: Reporter
  ) throws -> Int {
    var earlier = Self(images: images, file: file, unanswered: unanswered, reporter: reporter)
    let verified = try earlier.checkLines(now: now)
    try earlier.followMovedImages()
    earlier.settleOrphans(deleted)
    try file.apply(earlier.edits)
    // Edits shift the lines, so the next call reads all images once more.
    try file.setVerifiedLines(earlier.edits.isEmpty ? verified : VerifiedLines())
    return earlier.answered
  }

  /// Hashes the image of each line, unless the files are known to be untouched.
  ///
  /// - Returns: the lines that the next call need not hash.
  private mutating func checkLines(now: Date) throws -> VerifiedLines {
    let untouched = try untouchedLines()
    let progress = reporter.progress("checking earlier answers", unit: "images", total: nil)
    var verified = untouched
    var count = 0
    var provisional = 0
    try file.forEachPrediction { number, name, members in
      try Task.checkCancellation()
      count += 1
      progress.update(count)
      let digest = members.digest
      let status = FileStatus(folder + "/" + name)
      let isListed = try unanswered.remove(name)
      // A line without a digest is from comd 1.x, or from the user.
      let isTrusted = count <= untouched.count || digest == nil
      let present = status == nil || isTrusted ? digest : currentDigest(ofImage: name)
      // The lines about the inputs of an earlier call stay, for as long as they are true.
      let isWanted = isListed || status != nil && !images.contains(name)
      let isCurrent = isWanted && present == digest
      if isCurrent, isListed, members.isProvisional {
        edits[number] = .remove
        try unanswered.insert(name)
        provisional += 1
      } else if isCurrent {
        if isListed { answered += 1 }
      } else {
        let isReplaced = isListed || present != nil && present != digest
        orphans[digest, default: []].append(
          Orphan(line: number, name: name, isReplaced: isReplaced))
        if isListed { try unanswered.insert(name) }
      }
      let isAccountedFor = isCurrent ? status?.isSettled(at: now) == true : status == nil
      if isAccountedFor, verified.count == count - 1 { verified.add(name, digest, status) }
    }
    if provisional > 0 {
      reporter.info("asking again about \(provisional) images that the fallback has missed")
    }
    return verified
  }

  /// The lines that an earlier call has verified, if none of their files has been touched since;
  /// otherwise none.
  private func untouchedLines() throws -> VerifiedLines {
    let stored = file.verifiedLines
    var found = VerifiedLines()
    guard stored.count > 0 else { return found }
    try file.forEachPrediction { _, name, members in
      guard found.count < stored.count else { return }
      found.add(name, members.digest, FileStatus(folder + "/" + name))
    }
    return found == stored ? found : VerifiedLines()
  }

  private func currentDigest(ofImage name: String) -> String? {
    try? Digest(ofFile: folder + "/" + name).abbreviated
  }

  private mutating func followMovedImages() throws {
    var last = ""
    var moved = 0
    while !orphans.isEmpty, case let names = try unanswered.names(after: last, count: 1_000),
      let end = names.last
    {
      try Task.checkCancellation()
      last = end
      for name in names {
        guard let digest = currentDigest(ofImage: name), let orphan = orphans[digest]?.popLast()
        else { continue }
        if orphans[digest]?.isEmpty == true { orphans[digest] = nil }
        edits[orphan.line] = .rename(image: name)
        _ = try unanswered.remove(name)
        moved += 1
      }
    }
    answered += moved
    guard moved > 0 else { return }
    reporter.info("\(moved) images were moved or renamed; their lines in \(file.path) follow them")
  }

  private mutating func settleOrphans(_ deleted: DeletedImages) {
    let all = orphans.values.joined()
    for orphan in all where orphan.isReplaced || deleted == .removeLines {
      edits[orphan.line] = .remove
    }
    let replaced = all.filter(\.isReplaced).map(\.name)
    if let example = replaced.min() {
      reporter.warning(
        "\(replaced.count) images, such as \(example), have changed since they were answered; "
          + "their lines in \(file.path) are replaced")
    }
    let gone = all.filter { !$0.isReplaced }.map(\.name)
    guard let example = gone.min() else { return }
    let message = "\(gone.count) images, such as \(example), are no longer in the folder"
    switch deleted {
    case .keepLines: reporter.warning(message + "; their lines in \(file.path) are kept")
    case .removeLines: reporter.info(message)
    }
  }
}

/// The first lines of a file of predictions, whose images were hashed and found unchanged, with a
/// fingerprint of their files' metadata. While that stays the same, they need not be read again.
struct VerifiedLines: Equatable, Sendable, LosslessStringConvertible {
  private(set) var count = 0
  private var fingerprint: UInt64 = 0

  init() {}

  init?(_ description: String) {
    let parts = description.split(separator: " ")
    guard parts.count == 2, let count = Int(parts[0]), let fingerprint = UInt64(parts[1]) else {
      return nil
    }
    self.count = count
    self.fingerprint = fingerprint
  }

  var description: String { "\(count) \(fingerprint)" }

  /// - Parameter status: nil if there is no such file.
  fileprivate mutating func add(_ name: String, _ digest: String?, _ status: FileStatus?) {
    count += 1
    let line = "\(name)/\(digest ?? "")/\(status?.signature ?? "")"
    fingerprint = fnv1a(line.utf8, after: fingerprint)
  }
}

/// The metadata that changes when a file is written, or when another file takes its place.
private struct FileStatus {
  /// The coarsest timestamps, those of FAT, have steps of this many seconds.
  private static let timestampStep = 2.0

  let signature: String
  private let changed: Date

  init?(_ path: String) {
    var status = stat()
    guard stat(path, &status) == 0 else { return nil }
    let times = [status.st_mtim, status.st_ctim].map { "\($0.tv_sec).\($0.tv_nsec)" }
    signature = "\(status.st_ino) \(status.st_size) \(times[0]) \(times[1])"
    changed = Date(timeIntervalSince1970: Double(status.st_ctim.tv_sec + 1))
  }

  /// False if the file was changed so recently that another change might get the same timestamp.
  func isSettled(at now: Date) -> Bool { now.timeIntervalSince(changed) > Self.timestampStep }
}

extension JSONValue {
  /// Whether a line has the student's answer only because the fallback could not be asked.
  fileprivate var isProvisional: Bool {
    guard case .string(let mark) = self["fallback"] else { return false }
    return [.unavailable, .overBudget].contains(Prediction.FallbackFailure(rawValue: mark))
  }

  /// The `digest` of a line of predictions.
  fileprivate var digest: String? {
    if case .string(let digest) = self["digest"] { digest } else { nil }
  }
}
