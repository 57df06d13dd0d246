import ComdCoordinatorRuntime
import ComdDatasets
import ComdDistillation
import ComdDomain
import ComdExecutors
import ComdFormats
import ComdSettings
import ComdStore
import ComdTasks
import Logging

extension Preparation {
  /// With more new instructions than this, images are reused.
  private static let freshImagesMax = 50_000

  /// Images for new instructions, in order of use: those of pretraining or else, under a limit on
  /// requests, those of the image folder. None if new instructions reuse the images of the pool.
  ///
  /// - Parameter evaluated: their images must not appear in the training data.
  func freshImages(
    for pool: [Instruction], _ requests: RequestPlan?, without evaluated: [EvaluationQuestion]
  ) throws -> [Digest] {
    let iterations = settings.method.iterations
    let augments = requests.map { $0.augments && iterations > 0 } ?? (iterations > 1)
    guard settings.method.asksAboutNewImages, augments,
      pool.contains(where: { $0.images.count == 1 })
    else { return [] }
    var random = SeededRandom(seed: settings.method.seed, "fresh pictures")
    let names: ArraySlice<String>
    if settings.data.hasTextForPretraining {
      names = random.shuffled(pretrainingImages.sorted().map(\.text)).prefix(Self.freshImagesMax)
    } else if let requests, let listing = try? ImageListing(folder: settings.data.images) {
      // The folder may have no images at all, if the instructions name theirs by absolute paths.
      let others = listing.files - listing.images.count
      if others > 0 { log.notice("\(others) files of the image folder are not supported images") }
      let count = min(requests.total, Self.freshImagesMax)
      names = random.shuffled(listing.images.map(\.text)).prefix(count)
    } else {
      return []
    }

    var seen = Set(evaluated.flatMap(\.images)).union(pool.lazy.flatMap(\.images))
    var images: [Digest] = []
    var unreadable: [String] = []
    try reader.forEachImage(of: Array(names), "reading images for new instructions") {
      name, found in
      guard let image = try? found.get() else { return unreadable.append(name) }
      if seen.insert(image).inserted { images.append(image) }
    }
    // Pretraining reports its own unreadable images.
    if let first = unreadable.min(), !settings.data.hasTextForPretraining {
      log.warning("\(unreadable.count) unreadable images get no new instructions (first: \(first))")
    }
    return images
  }

  private var pretrainingImages: Set<FileName> {
    let encoding = settings.reading.encoding
    var names: Set<FileName> = []
    if let file = settings.data.conversations {
      for case .success(let record) in ConversationFile(file, encoding: encoding) {
        names.formUnion(record.images.map { FileName($0) })
      }
    } else if let file = settings.data.captions {
      for case .success(let record) in CaptionFile(file, encoding: encoding) {
        names.insert(FileName(record.image))
      }
    }
    return names
  }
}

// MARK: - Images that look alike

extension Preparation {
  /// Of more images than this, a random sample is compared.
  static let comparedImagesMax = 1_000

  /// Counts the validation images that look like training images, and warns of them. Only identical
  /// files are kept on one side of the split, so a resized copy or the next frame may be on both.
  func checkForLookalikes(validation: [Digest], training: [Digest]) -> Int {
    // An image that most instructions share, such as a legend, is on both sides on purpose.
    let heldOut = Set(validation).subtracting(training)
    if heldOut.isEmpty { return 0 }
    let count = countLookalikes(
      among: thumbnails(of: heldOut).map(\.named), of: thumbnails(of: Set(training)).map(\.named))
    if count > 0 {
      log.warning(
        """
        at least \(count) of the \(heldOut.count) validation images look like training images. If \
        they are copies, or frames of one video, the verdict will be too optimistic: keep only one \
        of each
        """)
    }
    return count
  }

  /// Groups the validation images, and gives each one another for the control.
  func controlImages(for validation: Set<Digest>) -> ControlImages {
    let thumbnails = Dictionary(uniqueKeysWithValues: thumbnails(of: validation))
    return ControlImages(Array(validation), thumbnails: thumbnails, seed: settings.method.seed)
  }

  /// Names each image's group of near-duplicates.
  func groupsOfLookalikes(among images: Set<Digest>) -> [Digest: String] {
    let thumbnails = thumbnails(of: images)
    // Of equal files, the name that a run knows may change when it resumes, so only pixels count.
    let groups = ComdTasks.groupsOfLookalikes(thumbnails.map { ($0.image.hex, $0.named.thumbnail) })
    return Dictionary(uniqueKeysWithValues: zip(thumbnails.map(\.image), groups))
  }

  /// An image that can no longer be read is left out here, and reported by the phase that needs it.
  private func thumbnails(of images: Set<Digest>) -> [(
    image: Digest, named: (name: String, thumbnail: Thumbnail)
  )] {
    // The order of digests is as good as random.
    let sample = Array(images.sorted().prefix(Self.comparedImagesMax))
    progress.begin("comparing images", unit: "images", total: sample.count)
    defer { progress.end() }
    let thumbnails = concurrentMap(sample, chunk: 1) { [fileDigests, progress] image in
      defer { progress.add(1) }
      let name = fileDigests.path(of: image) ?? "\(image)"
      let decoded = try? Image.decode(
        fileDigests.content(of: image), name: name, downTo: Thumbnail.decodedSide)
      return decoded.map { (image: image, named: (name: name, thumbnail: Thumbnail($0.image))) }
    }
    return thumbnails.compactMap { $0 }
  }
}
