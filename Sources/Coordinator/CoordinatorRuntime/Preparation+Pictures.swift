import CoordinatorCore
import Datasets
import Distillation
import Domain
import Foundation
import BlobStore
import Settings
import Store

extension Preparation {
  /// A run with more new questions than this asks several about a picture.
  private static let freshPicturesMax = 50_000

  /// Pictures of stage 1 for new questions, in the order in which they are to be used; nil: new
  /// questions are about the pictures of old ones.
  ///
  /// - Parameter evaluationSets: questions whose pictures are not to be learnt.
  func freshPictures(without evaluationSets: [EvaluationQuestions]) throws -> [Digest]? {
    if try store.phase() != .preparing { return try store.largeValue(Fact.freshPictures) }
    guard settings.pictures == .fresh, settings.data.hasStage1, settings.method.iterations > 1
    else { return nil }
    var random = SeededRandom(seed: settings.method.seed, "fresh pictures")
    let names = random.shuffled(stage1Pictures.sorted().map(\.text))
      .prefix(Self.freshPicturesMax)
    var seen = Set(evaluationSets.flatMap(\.items).compactMap(\.image))
    var pictures: [Digest] = []
    progress.begin("reading pictures for new questions", unit: "pictures", total: names.count)
    defer { progress.end() }
    for start in stride(from: 0, to: names.count, by: 1024) {
      let some = Array(names[start..<min(start + 1024, names.count)])
      let found = fileDigests.digests(ofPictures: some, in: reader.folder)
      // Pictures that cannot be read are named when stage 1 begins.
      pictures += some.compactMap { try? found[FileName($0)]?.get() }
        .filter { seen.insert($0).inserted }
      progress.add(some.count)
    }
    try fileDigests.save()
    try store.setLargeValue(Fact.freshPictures, pictures)
    return pictures
  }

  private var stage1Pictures: Set<FileName> {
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
