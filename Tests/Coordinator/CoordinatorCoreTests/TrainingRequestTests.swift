import ComdMessages
import TestSupport
import Testing

@testable import ComdCoordinatorCore

@Suite("A requested training plan")
struct TrainingRequestTests {
  private let plan = testPlan()

  /// Alice has joined a coordinator that has restarted with this training run in its store.
  private func restarted(with training: RestoredTraining) -> Driver {
    var driver = Driver(restored: RestoredRun(phase: .pretraining, trainings: [training]))
    _ = driver.handle(.phaseBegan(.pretraining)) + driver.join(alice)
    return driver
  }

  private func prepared(_ effects: [Effect]) -> [TrainingPlan] {
    effects.messages(to: alice).compactMap {
      if case .prepareTraining(let plan) = $0 { plan } else { nil }
    }
  }

  @Test("is stored in the turn in which the workers are told to prepare it")
  func planned() {
    var driver = Driver(instructions: 0)
    _ = driver.join(alice)
    let effects = driver.handle(.trainingRequested(plan))
    #expect(effects.persisted == [.trainingPlanned(plan)] && prepared(effects) == [plan])
  }

  @Test("that has finished before a restart only delivers its student")
  func finished() {
    let student = TrainingExport(training: plan.training, model: digest(7), weights: digest(8))
    var training = RestoredTraining(planned: plan)
    training.export = student
    var driver = restarted(with: training)
    #expect(driver.handle(.trainingRequested(plan)) == [.request(.deliverStudent(student))])
    #expect(driver.beat(alice, plan.training).messages(to: alice) == [.endTraining(plan.training)])
  }

  @Test("that is stored continues as it was planned, and workers keep its state meanwhile")
  func stored() {
    var driver = restarted(with: RestoredTraining(planned: plan))
    #expect(driver.beat(alice, plan.training).messages(to: alice).isEmpty)
    let effects = driver.handle(.trainingRequested(testPlan(samples: 100)))
    #expect(effects.persisted.isEmpty && prepared(effects) == [plan])
  }
}
