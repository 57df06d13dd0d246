import ComdBlobStore
import ComdData
import ComdFormats
import ComdMessages
import ComdSharedRules
import ComdTask

/// Chooses the further images of a review: random ones that are independent of the run's images,
/// and of each other. Another frame of a training scene would measure the student's memory.
struct ReviewCandidates: Sendable {
  private typealias Candidate = (image: InputImage, thumbnail: Thumbnail)

  /// This many files are read for each image that is wanted, since some are not independent.
  private static let oversampling = 3
  /// Grouping takes quadratic time, so the known images are compared in parts of this size.
  private static let partSize = 5_000

  let run: AnsweredImages
  /// The images that the review has drawn before.
  let drawn: [AnsweredImages.Image]
  let reporter: Reporter
  var pixelMapping = PixelMapping.standard
  /// See `TrainedImages`. It also has the images of runs that are no longer there.
  var trainedImages: Set<Digest> = []

  /// At most `count` images, in random order.
  func choose(_ count: Int) async throws -> [InputImage] {
    guard count > 0 else { return [] }
    let known = run.all + (run.seenBefore ?? []) + drawn
    let knownNames = Set(known.map(\.name))
    let names = try ImageListing(folder: run.folder).images.map(\.text)
    var random = SeededRandom(seed: run.seed, "review")
    // Labels from an earlier review change these names, and so the order.
    let others = names.filter { !knownNames.contains($0) }
    let unknown = RandomOrder(of: others, seed: random.next()).sorted(others)
    let read = try await read(Array(unknown.prefix(Self.oversampling * count))).compactMap(\.self)
    // An image of the run that was moved or renamed still keeps its near-duplicates out.
    let knownDigests = trainedImages.union(known.map(\.digest))
    let moved = read.filter { knownDigests.contains($0.image.digest) }
    var candidates = read.filter { !knownDigests.contains($0.image.digest) }
    if candidates.isEmpty { return [] }

    let before = candidates.count
    let sortedNames = knownNames.sorted()
    var unreadable = 0
    for start in stride(from: 0, to: sortedNames.count, by: Self.partSize) {
      let part = Array(sortedNames[start...].prefix(Self.partSize))
      let thumbnails = try await self.read(part).map { $0?.thumbnail }
      unreadable += thumbnails.count { $0 == nil }
      let knownImages = Array(zip(part, thumbnails)) + moved.map { ($0.image.name, $0.thumbnail) }
      let grouping = run.grouping ?? .auto
      let new = grouping.newImages(
        among: candidates.map { ($0.image.name, $0.thumbnail) }, beside: knownImages)
      let kept = Set(new)
      candidates.removeAll { !kept.contains($0.image.name) }
    }
    if unreadable > 0 {
      reporter.warning(
        "\(unreadable) images of the run are no longer in their place, so the review may draw "
          + "near-duplicates of them, which favors the student; restore them if you can")
    }
    if candidates.count < before {
      reporter.warning(
        "\(before - candidates.count) of \(before) further images are not drawn, because they are "
          + "near-duplicates, frames or folders that the run or the review already has (--group-by)"
      )
    }
    return candidates.prefix(count).map(\.image)
  }

  /// - Returns: nil for a file that is not a readable image.
  private func read(_ names: [String]) async throws -> [Candidate?] {
    try await mapConcurrently(names) {
      [folder = run.folder, pixelMapping] name -> Candidate? in
      try Task.checkCancellation()
      guard var image = try? InputImage(file: name.hasPrefix("/") ? name : folder + "/" + name),
        let decoded = try? Image.decode(
          image.read(), name: name, mapping: pixelMapping, downTo: Thumbnail.decodedSide)
      else { return nil }
      image.name = name
      return (image, Thumbnail(decoded.image))
    }
  }
}
