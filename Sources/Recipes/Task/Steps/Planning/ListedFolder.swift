import ComdBlobStore
import ComdCoordinatorRuntime
package import ComdData
import ComdFormats
import ComdMessages
import ComdPlatform
import ComdSettings
import ComdSharedRules
import ComdSharedSteps
import ComdStore
import ComdTaskRules
import Logging

/// The folder of a task's images. It reads them for the split, and lists the files that are
/// skipped.
final class ListedFolder {
  let listing: ImageListing
  /// The distinct names that the split is drawn from.
  let names: [String]
  /// The number of the folder's images that a sample of names leaves out.
  let omittedImages: Int

  private let images: ImageFolder
  private let task: TaskSettings
  private let preparation: Preparation
  private var skipped = SkippedRecords(phase: Preparation.imageFolderTitle)
  private var path: String { preparation.settings.data.images }

  /// - Parameter sampleSize: how many random names are kept; nil for all.
  init(_ images: ImageFolder, _ task: TaskSettings, _ preparation: Preparation, sampleSize: Int?)
    throws
  {
    self.images = images
    self.task = task
    self.preparation = preparation

    let path = preparation.settings.data.images
    let listed: [String]
    if let sampleSize {
      let sample = try ImageListing.sample(
        sampleSize, of: path, seed: preparation.settings.method.seed)
      listing = sample.listing
      listed = sample.names
    } else {
      listing = try ImageListing(folder: path)
      listed = listing.images.map(\.text)
    }

    // Swift compares names that differ only in the encoding of accents as equal, so one is skipped.
    var distinct = Set<String>()
    for name in listed where !distinct.insert(name).inserted {
      let reason =
        "image \(name) has the name of another, but for the encoding of accents: rename it"
      skipped.add(file: path, topic: "ambiguous name", reason: reason)
    }
    names = Array(distinct)
    omittedImages = sampleSize == nil ? 0 : listing.imageCount - listed.count
  }

  /// Hashes and decodes images on all cores.
  ///
  /// - Returns: nil for an image that cannot be read.
  func readContents(of names: [String]) throws -> [ImageContent?] {
    let files = preparation.fileDigests
    let results = concurrentMap(names, chunk: 1) {
      [images, mapping = task.pixelMapping, progress = preparation.progress] name in
      defer { progress.add(1) }
      do throws(DataProblem.Kind) {
        let digest = try files.digest(ofImage: name, in: images)
        guard let bytes = try? files.content(of: digest),
          let decoded = try? Image.decode(
            bytes, name: name, mapping: mapping, downTo: Thumbnail.decodedSide)
        else { throw .imageUnreadable(name, "it changed while it was read") }
        return Result<ImageContent, DataProblem.Kind>.success((digest, Thumbnail(decoded.image)))
      } catch {
        return .failure(error)
      }
    }
    try files.saveNowAndThen()
    for case .failure(let problem) in results { skipped.add(DataProblem(file: path, problem)) }
    return results.map { try? $0.get() }
  }

  /// Logs the files that are not used, lists them in the run's folder, and returns that list.
  func reportUnusedFiles(excluded: [(name: String, reason: ImageExclusion)]) throws
    -> SkippedRecords
  {
    for (name, reason) in excluded {
      skipped.add(file: path, topic: reason.topic, reason: "image \(name) \(reason.predicate)")
    }
    skipped.add(listing, in: path)
    // A folder is not a curated dataset: any number of its files may be skipped.
    try skipped.finish(of: listing.files, atMost: 1, in: preparation.folder, preparation.log)
    return skipped
  }
}

extension ImageExclusion {
  fileprivate var topic: String {
    switch self {
    case .copy: "duplicate image"
    case .nearDuplicate: "near duplicate"
    case .validationFolder: "in a validation folder"
    }
  }

  /// The rest of a sentence that starts with the image's name.
  fileprivate var predicate: String {
    switch self {
    case .copy(let other): "is a copy of \(other)"
    case .nearDuplicate(let other):
      "is a near-duplicate or another frame of the validation image \(other)"
    case .validationFolder: "is in a folder of the validation set"
    }
  }
}

extension ImageListing {
  /// Lists a folder, and keeps only the names that come first in the order of `randomKey`.
  package static func sample(
    _ count: Int, of folder: String, members: Set<FileName>? = nil, seed: UInt64
  ) throws -> (
    listing: ImageListing, names: [String]
  ) {
    var kept: [(UInt64, String)] = []
    let listing = try ImageListing(folder: folder, members: members) { name in
      kept.append((randomKey(of: name.text, seed: seed), name.text))
      if kept.count > 2 * count { kept = Array(kept.sorted(by: <).prefix(count)) }
      return true
    }
    return (listing, kept.sorted(by: <).prefix(count).map(\.1))
  }
}
