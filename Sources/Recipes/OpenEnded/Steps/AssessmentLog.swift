import ComdCoordinatorCore
import ComdCoordinatorRuntime
import ComdMessages
import ComdOpenEndedRules
import ComdSharedSteps
import ComdStore

/// Records an iteration's assessments a few at a time, and counts them for the status. Those that a
/// crash loses are computed again from the stored replies.
struct AssessmentLog {
  /// The dashboard shows an assessment after at most this long, as long as others follow it.
  private static let flushEvery = Duration.seconds(1)

  private let run: RunContext
  private let iteration: Int
  private let recordedBefore: Set<InstructionID>
  private var unwritten: [Record] = []
  /// The instructions without a reply of the judge. They are recorded only when the phase ends, so
  /// that a resumed run asks about them again.
  private var failed: [Record] = []
  private var flushedAt = ContinuousClock.now
  private(set) var judged = 0
  private var difficult = 0

  init(_ run: RunContext, iteration: Int) throws {
    self.run = run
    self.iteration = iteration
    let stored = try run.store.assessments(iteration: iteration)
    recordedBefore = Set(stored.keys)
    for assessment in stored.values { count(assessment) }
    showCounts()
  }

  /// Whether the instruction was assessed before the run resumed.
  func contains(_ id: InstructionID) -> Bool { recordedBefore.contains(id) }

  mutating func add(_ assessment: Assessment, of id: InstructionID) throws {
    let record = Record.assessment(of: id, iteration: iteration, assessment)
    if assessment == .unjudged(lastText: "") { return failed.append(record) }
    unwritten.append(record)
    count(assessment)
    if .now - flushedAt >= Self.flushEvery { try flush() }
  }

  mutating func flush() throws {
    try run.record(unwritten)
    unwritten = []
    flushedAt = .now
    showCounts()
  }

  /// Records the instructions without a reply. The phase must not fail afterwards.
  func finish() throws { try run.record(failed) }

  private mutating func count(_ assessment: Assessment) {
    guard case .judged(_, _, _, let isDifficult) = assessment else { return }
    judged += 1
    if isDifficult { difficult += 1 }
  }

  private func showCounts() {
    run.progress.update { figures in
      figures.judged = judged
      figures.difficult = difficult
    }
  }
}
