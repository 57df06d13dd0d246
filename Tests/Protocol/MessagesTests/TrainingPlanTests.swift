import ComdMessages
import Testing

@Suite("A training plan")
struct TrainingPlanTests {
  @Test("rejects steps from before a rollback by their attempt number")
  func rollbackGeneration() {
    let digest = Digest(words: (1, 2, 3, 4))
    var plan = TrainingPlan(
      training: .pretraining, model: digest, dataset: digest,
      arguments: TrainingArguments(learningRate: 1, trained: .all, seed: 1), stepsTotal: 5,
      checkpoint: nil)
    #expect(plan.isCurrent(attempt: 1))
    plan.rollbackGeneration = 7
    #expect([6, 7, 8].map { plan.isCurrent(attempt: $0) } == [false, false, true])
  }
}
