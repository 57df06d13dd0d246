import ComdCoordinatorRuntime
import ComdData
import ComdFormats
import ComdMessages
import ComdOpenEndedRules
import ComdPlatform
import ComdSettings
import ComdSharedRules
import ComdSharedSteps
import ComdStore
import Logging

extension Preparation {
  /// With more new instructions than this, images are reused.
  static let freshImagesMax = 50_000

  /// Images for new instructions, in order of use: those of pretraining or else, under a limit on
  /// requests, those of the image folder. None if new instructions reuse the images of the pool.
  ///
  /// - Parameter evaluated: their images must not appear in the training data.
  func freshImages(
    for pool: [Instruction], _ requests: RequestPlan?, in listing: ImageListing?,
    without evaluated: [EvaluationQuestion]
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
    } else if let requests, let listing {
      // The folder may have no images at all, if the instructions name theirs by absolute paths.
      let others = listing.files - listing.images.count
      if others > 0 { log.notice("\(others) files of the image folder are not supported images") }
      let count = min(requests.total, Self.freshImagesMax)
      names = random.shuffled(listing.images.map(\.text)).prefix(count)
    } else {
      return []
    }

    return try distinctImages(
      named: Array(names),
      without: Set(evaluated.flatMap(\.images)).union(pool.lazy.flatMap(\.images)))
  }

  /// The readable ones of these images, in their order.
  func distinctImages(named names: [String], without excluded: Set<Digest>) throws -> [Digest] {
    var seen = excluded
    var images: [Digest] = []
    var unreadable: [String] = []
    try reader.forEachImage(of: names, "reading images for new instructions") {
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

  /// The groups among the images of these instructions, or of a random sample of them.
  func relatedImages(of drafts: [InstructionDraft], and others: Set<Digest>) -> RelatedImages {
    var random = SeededRandom(seed: settings.method.seed, "compared instructions")
    let images = random.shuffled(drafts.map(\.images)).flatMap(\.self)
    return RelatedImages(images + others.sorted(), read: thumbnails)
  }

  /// - Parameter subject: what is left out, with its verb.
  func tellOfLeaks(_ count: Int, _ subject: String) {
    guard count > 0 else { return }
    log.notice(
      "\(count) \(subject) not used, to keep near-duplicates of validation images out of training")
  }

  /// Counts the validation images that cannot be kept apart from their near-duplicates, because
  /// those are most of the images.
  func checkForLookalikes(among validation: Set<Digest>, in groupings: [RelatedImages]) -> Int {
    let count = validation.count { image in groupings.contains { $0.isLookalike(image) } }
    if count > 0 {
      log.warning(
        """
        \(count) of the \(validation.count) validation images look like most others, so they also \
        look like training images. If they are frames of one fixed camera, the verdict says little \
        about other scenes: add images of those
        """)
    }
    return count
  }

  /// Groups the validation images, and gives each one another for the control.
  func controlImages(for validation: Set<Digest>) -> ControlImages {
    let thumbnails = thumbnails(of: sample(of: validation))
    return ControlImages(Array(validation), thumbnails: thumbnails, seed: settings.method.seed)
  }

  func matchedImages(for questions: [EvaluationQuestion], beside control: ControlImages)
    -> MatchedImages
  {
    let images = sample(of: Set(questions.flatMap(\.images)))
    return MatchedImages(
      for: questions, thumbnails: thumbnails(of: images), beside: control.replacements)
  }

  /// Names each image's group of near-duplicates.
  func groupsOfLookalikes(among images: Set<Digest>) -> [Digest: String] {
    let thumbnails = thumbnails(of: sample(of: images)).sorted { $0.key < $1.key }
    // Of equal files, the name that a run knows may change when it resumes, so only pixels count.
    let groups = ComdSharedRules.groupsOfLookalikes(
      thumbnails.map { ($0.key.hex, $0.value.thumbnail) })
    return Dictionary(uniqueKeysWithValues: zip(thumbnails.map(\.key), groups))
  }

  /// The order of digests is as good as random.
  private func sample(of images: Set<Digest>) -> [Digest] {
    Array(images.sorted().prefix(Self.comparedImagesMax))
  }

  /// An image that can no longer be read is left out here, and reported by the phase that needs it.
  func thumbnails(of sample: [Digest]) -> [Digest: NamedThumbnail] {
    progress.begin("comparing images", unit: "images", total: sample.count)
    defer { progress.end() }
    // A database that cannot be read ends the run at its next step.
    let mapping: PixelMapping = (try? store.pixelMapping()) ?? .standard
    let thumbnails = concurrentMap(sample, chunk: 1) { [fileDigests, progress] image in
      defer { progress.add(1) }
      let name = fileDigests.path(of: image) ?? "\(image)"
      let decoded = try? Image.decode(
        fileDigests.content(of: image), name: name, mapping: mapping, downTo: Thumbnail.decodedSide)
      return decoded.map { (image: image, named: (name: name, thumbnail: Thumbnail($0.image))) }
    }
    let readable = thumbnails.compactMap { $0 }.map { ($0.image, $0.named) }
    return Dictionary(readable) { first, _ in first }
  }
}
