import ComdBlobStore
import ComdData
import ComdMessages
import Foundation
import TestSupport
import Testing

@testable import ComdCoordinatorRuntime
@testable import ComdSharedSteps
@testable import ComdStore

@Suite("The report of a run")
struct RunReportTests {
  private static let golden = URL(filePath: fixture("Coordinator/report.json"))

  @Test("names the student of the best iteration on the validation set, or else the last")
  func savedStudent() throws {
    let folder = try TemporaryFolder()
    let store = try RunStore(folder: folder.path)
    func addIteration(_ iteration: Int, correct: Int) throws {
      let (training, blob) = (TrainingID(iteration: iteration), Digest(hashing: [1]))
      let arguments = TrainingArguments(learningRate: 1, trained: .all, seed: 1)
      var score = EvaluationScore(
        subject: "student", set: 0, iteration: iteration, items: 80, correct: 10 * correct,
        categories: [])
      score.credits = (0..<score.items).map { $0 < score.correct ? 100 : 0 }
      try store.commit([
        .trainingPlanned(
          TrainingPlan(
            training: training, model: blob, dataset: blob, arguments: arguments, stepsTotal: 1,
            checkpoint: nil)),
        .trainingFinished(TrainingExport(training: training, model: blob, weights: blob)),
      ])
      try store.write([.score(score)])
    }
    try addIteration(1, correct: 3)
    try addIteration(2, correct: 2)
    #expect(try store.savedStudent(validation: 0)?.iteration == 1)
    #expect(try store.savedStudent(validation: 1)?.iteration == 2)
    try addIteration(3, correct: 4)
    #expect(try store.savedStudent(validation: 0)?.iteration == 3)
  }

  /// External tools and `ReportTests` rely on this file format. `ReportCountingTests` checks how
  /// its numbers are computed.
  @Test("matches the golden file exactly")
  func golden() throws {
    let expected = try String(contentsOf: Self.golden, encoding: .utf8)
    let report = try RunReport.decoder().decode(RunReport.self, from: Data(expected.utf8))
    #expect(
      String(decoding: try RunReport.encoder().encode(report), as: UTF8.self) + "\n" == expected)
  }
}
