import ComdCoordinatorRuntime
package import ComdMessages
import ComdSettings
import ComdTaskRules
import Foundation

@testable import ComdTask

/// A k-nearest-neighbor classifier on the features of a frozen vision encoder.
///
/// - Source: Cover & Hart 1967.
struct NearestNeighborKind: StudentKind {
  private let task: PlannedTask
  private let encoder: ClassifierSettings.Encoder
  private let choices: [String]

  /// Nil unless the run has choices, a single encoder and a single iteration.
  init?(_ task: PlannedTask) {
    guard let choices = task.definition.choices, task.iterations == 1,
      let encoders = task.settings.classifier?.encoders, encoders.count == 1
    else { return nil }
    self.task = task
    self.choices = choices.names
    encoder = encoders[0]
  }

  /// Without neighbors, there is no student to evaluate.
  func initialStudent(_ run: RunContext) -> Digest? { nil }

  func prompt(isTrained: Bool) -> TaskPrompt { task.classifierPrompt }

  func train(_ previous: Digest?, on answered: TrainingSet, _ run: RunContext) async throws
    -> Digest
  {
    let student = try await run.phase(RunPhase("indexing", iteration: answered.iteration)) {
      // The workers compute the features of all training and validation images.
      let extractor = try FeatureExtractor(encoder, index: 0, layers: encoder.layers, for: task)
      let allExamples = try answered.examples()
      let images = allExamples.map(\.image.digest) + task.validation.images
      let unreadable = try await extractor.computeFeatures(of: images, run)

      // The student is a model folder with the encoder and one more file.
      let examples = allExamples.filter { !unreadable.contains($0.image.digest) }
      let neighbors = Neighbors(
        choices: choices, answers: examples.map(\.answer),
        features: try extractor.features(of: examples.map(\.image.digest)).map(\.values))
      let student = try extractor.student(adding: [Neighbors.fileName: neighbors.encoded()])

      // Workers cannot run this student, so its answers for the evaluation are computed here.
      let evaluated = task.validation.images.filter { !unreadable.contains($0) }
      let replies = try extractor.features(of: evaluated).map { neighbors.reply(to: $0.values) }
      try task.keep(replies, about: evaluated, of: student)
      return student
    }
    try task.adopt(student, fittedOn: answered)
    return student
  }

  func describeStudent(of iteration: Int) -> StudentDescription {
    StudentDescription(origin: "A nearest-neighbor classifier, built")
  }
}

/// The training images' features, with the answer about each image.
private struct Neighbors: Codable {
  static let fileName = "neighbors.json"
  private static let k = 5
  /// Each choice gets this fraction of a vote in advance, so that no probability is 0.
  private static let smoothing: Float = 0.1

  var choices: [String]
  var answers: [String]
  /// (images, features).
  var features: [[Float]]

  /// The keys are sorted, because a resumed run has to produce the same student.
  func encoded() throws -> [UInt8] {
    let encoder = JSONEncoder()
    encoder.outputFormatting = .sortedKeys
    return Array(try encoder.encode(self))
  }

  /// The `k` training images with the smallest Euclidean distance vote on the answer.
  func reply(to query: [Float]) -> GenerationResult {
    let distances = features.map { zip($0, query).reduce(0) { $0 + pow($1.0 - $1.1, 2) } }
    let nearest = zip(distances, answers).sorted { $0.0 < $1.0 }.prefix(Self.k).map(\.1)
    let votes = choices.map { choice in Float(nearest.count { $0 == choice }) + Self.smoothing }
    let total = votes.reduce(0, +)
    // The task takes the most probable choice, so the reply needs no text.
    return GenerationResult(
      text: "", tokens: [], stop: .stopToken, promptTokens: 0,
      choiceLogprobs: votes.map { log($0 / total) })
  }
}

/// Answers with a saved student: the encoder computes an image's features, and the neighbors vote.
package struct NearestNeighborBackend: Backend {
  private let encoder: any Backend
  private let neighbors: Neighbors

  /// Nil if the folder has another kind of student.
  package init?(folder: String, encoder: any Backend) throws {
    let path = folder + "/" + Neighbors.fileName
    guard let file = FileManager.default.contents(atPath: path) else { return nil }
    neighbors = try JSONDecoder().decode(Neighbors.self, from: file)
    self.encoder = encoder
  }

  package var capacity: Int { get async { await encoder.capacity } }

  package func answer(_ request: GenerationRequest, images: [InputImage]) async throws -> Reply {
    var featureRequest = request
    featureRequest.form = .features(count: neighbors.features.first?.count ?? 0)
    let encoded = try await encoder.answer(featureRequest, images: images)
    guard case .success(let result) = encoded.outcome else { return encoded }
    return Reply(.success(neighbors.reply(to: result.features)), cost: encoded.cost)
  }
}
