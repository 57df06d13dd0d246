import ComdDomain
import TestSupport
import Testing

@testable import ComdCoordinatorCore

@Suite("Training stops")
struct StoppingTests {
  private let alice = WorkerID(name: "alice", incarnation: 1)

  @Test(
    "after the first epoch that lowers the validation loss by too little, or else as planned",
    arguments: [
      ([1, 0.95, 0.1, 0.01], 6), ([1, 0.8, 0.9, 0.1], 9), ([1, 0.8, 0.6, 0.4], 12),
      ([0.003, 0.002, 0, 0], 6),
    ])
  func validationLoss(losses: [Double], steps: Int) throws {
    var group = Group([alice], samples: 4, validatedEpochs: 4)
    var plan = try #require(group.ready(alice).steps(to: alice).first)
    while !plan.rankOwners.isEmpty {
      // The training loss never falls, and decides nothing.
      let loss = plan.step % 3 == 2 ? losses[plan.step / 3] : 5
      plan = try #require(group.vote(alice, plan, loss: loss).steps(to: alice).last)
    }
    #expect(plan.step == steps)
    #expect(
      group.ready(alice, steps).messages(to: alice).contains(.export(group.training, steps: steps)))
  }

  @Test("for a pause in the last step only once the student is exported")
  func lastStep() throws {
    var group = Group([alice], samples: 2)
    let plan = try #require(group.ready(alice).steps(to: alice).first)
    _ = group.driver.handle(.command(.pause))
    _ = group.vote(alice, plan)
    #expect(group.driver.machine.isTrainingBusy)
    #expect(group.ready(alice, 1).messages(to: alice).contains(.export(group.training, steps: 1)))
  }

  @Test("for a pause with a checkpoint of the open step, and is busy until that is written")
  func pause() throws {
    var group = Group([alice], samples: 100)
    let plan = try #require(group.ready(alice).steps(to: alice).first)
    _ = group.driver.handle(.command(.pause))
    var busy = [group.driver.machine.isTrainingBusy]
    let effects = group.vote(alice, plan)
    let isSaved = effects.messages(to: alice).contains {
      if case .commitStep(_, 0, _, isSaved: true) = $0 { true } else { false }
    }
    #expect(isSaved && effects.steps(to: alice).isEmpty)
    busy.append(group.driver.machine.isTrainingBusy)
    _ = group.driver.handle(
      .manifestWritten(group.training, TrainingCheckpoint(step: 1, state: digest(5))))
    #expect(busy + [group.driver.machine.isTrainingBusy] == [true, true, false])
  }
}
