import ComdMessages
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
    #expect(beginsCheckpoint(effects) && effects.steps(to: alice).isEmpty)
    busy.append(group.driver.machine.isTrainingBusy)
    _ = writeCheckpoint(after: 1, in: &group)
    #expect(busy + [group.driver.machine.isTrainingBusy] == [true, true, false])
  }

  @Test("for a pause between two steps with one more step, whose checkpoint saves them all")
  func pauseWhileGathering() throws {
    var group = Group([alice], samples: 100)
    let first = try #require(group.ready(alice).steps(to: alice).first)
    _ = group.driver.join(bob)
    _ = group.driver.say(.trainingStatus(group.training, .preparing), bob)
    try #require(group.vote(alice, first).steps(to: alice).isEmpty, "it waits for the new worker")
    #expect(group.driver.machine.isTrainingBusy)

    let second = try #require(group.driver.handle(.command(.pause)).steps(to: alice).first)
    let effects = group.vote(alice, second)
    #expect(beginsCheckpoint(effects) && effects.steps(to: alice).isEmpty)
    #expect(writeCheckpoint(after: 2, in: &group).steps(to: alice).isEmpty)
    #expect(!group.driver.machine.isTrainingBusy)
  }

  @Test("for a pause during the upload of an earlier checkpoint with a checkpoint of its own")
  func pauseWhileSaving() throws {
    var group = Group([alice], samples: 100, checkpointEvery: 1)
    let first = try #require(group.ready(alice).steps(to: alice).first)
    let second = try #require(group.vote(alice, first).steps(to: alice).first)
    _ = group.driver.handle(.command(.pause))
    #expect(!beginsCheckpoint(group.vote(alice, second)))

    let third = try #require(writeCheckpoint(after: 1, in: &group).steps(to: alice).first)
    #expect(beginsCheckpoint(group.vote(alice, third)))
  }

  private func beginsCheckpoint(_ effects: [Effect]) -> Bool {
    effects.messages(to: alice).contains {
      if case .commitStep(_, _, _, isSaved: true) = $0 { true } else { false }
    }
  }

  private func writeCheckpoint(after steps: Int, in group: inout Group) -> [Effect] {
    group.driver.handle(
      .manifestWritten(group.training, TrainingCheckpoint(step: steps, state: digest(5))))
  }
}
