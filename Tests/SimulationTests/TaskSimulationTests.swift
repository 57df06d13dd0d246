import CoordinatorCore
import Distillation
import Domain
import Testing

@testable import Simulation
@testable import Tasks

@Suite("A simulated task")
struct TaskSimulationTests {
  /// The seed's settings, with six training images, six candidates and three for validation.
  private func world(seed: UInt64, isClassifier: Bool = false, selectsInProbing: Bool = false)
    -> World
  {
    let task = ImageTask(prompt: "What is this?", answer: .text)
    let drafts = (0..<15).map { number in
      InstructionDraft(
        images: [number == 2 ? unreadableImage : simulatedDigest("task", UInt64(number))],
        text: task.prompt, type: .conversation,
        lineage: .imported(record: "\(number)", turn: 0))
    }
    var split = TaskSplit()
    split.validation = drafts[12...].map { TaskSplit.Item(name: "", digest: $0.images[0]) }
    var world = World(seed: seed)
    var recipe = TaskRecipe(
      task, studentPrecision: .f32, isClassifier: isClassifier, split: split, priorImages: [])
    (recipe.selectsInProbing, world.selectsInProbing) = (selectsInProbing, selectsInProbing)
    world.input.recipe = recipe
    world.pool = Pools(imported: Array(drafts[..<6])).cache
    world.input.requestPlan = RequestPlan(perIteration: 2, candidates: Array(drafts[6..<12]))
    world.input.evaluationSets[0].items = drafts[12...].map { EvaluationQuestion($0.instruction) }
    (world.input.validation, world.input.bootstrap) = (0, nil)
    (world.settings.method.iterations, world.settings.method.selection) = (2, .margin)
    world.settings.scores = .agreement
    return world
  }

  @Test("keeps every invariant under all faults", arguments: 1...12 as ClosedRange<UInt64>)
  func allFaults(seed: UInt64) {
    let outcome = simulate(seed: seed, faults: .all, bug: nil, world: world(seed: seed)) { $0 }
    #expect(outcome.violations == [])
  }

  @Test(
    "gives the same classifier under all faults, with a frozen and with a fine-tuned encoder",
    arguments: 1...150 as ClosedRange<UInt64>)
  func classifier(seed: UInt64) {
    var world = world(seed: seed, isClassifier: true)
    world.settings.finetune.trained = seed.isMultiple(of: 3) ? .all : .heads
    #expect(simulate(seed: seed, faults: .all, bug: nil, world: world) { $0 }.violations == [])
  }

  @Test(
    "gives the same classifier under all faults if it selects its own training images",
    arguments: 1...150 as ClosedRange<UInt64>)
  func selecting(seed: UInt64) {
    var world = world(seed: seed, isClassifier: true, selectsInProbing: true)
    (world.settings.finetune.trained, world.settings.method.iterations) = (.heads, 3)
    #expect(simulate(seed: seed, faults: .all, bug: nil, world: world) { $0 }.violations == [])
  }
}
