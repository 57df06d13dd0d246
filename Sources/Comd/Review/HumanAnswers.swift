import ComdMessages
import ComdStore

/// The answers of a human teacher, which go into the run's ledger as soon as they are given. So a
/// restart loses none, not even those that the run has not received yet.
struct HumanAnswers {
  private static let countFact = "human_answers"

  private let store: RunStore
  /// The number of all answers that the person has given in this run.
  private(set) var count: Int

  init(in store: RunStore) throws {
    self.store = store
    count = Int(try store.value(Self.countFact) as UInt32? ?? 0)
  }

  mutating func add(_ answer: GenerationResult, at address: Digest) throws {
    try store.ledger.keep(answer, at: address)
    try setCount(count + 1)
  }

  /// - Returns: false if the run has already taken the answer from its ledger.
  mutating func remove(at address: Digest) throws -> Bool {
    guard try store.removeUnusedResult(at: address) else { return false }
    try setCount(count - 1)
    return true
  }

  private mutating func setCount(_ new: Int) throws {
    try store.setValue(Self.countFact, UInt32(clamping: new))
    count = new
  }
}
