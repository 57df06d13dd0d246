import ChatTemplates
import CoordinatorCore
import Distillation
import Domain
import TestSupport
import Testing

@testable import Tasks

@Suite("The recipe for a task")
struct TaskRecipeTests {
  private let task: ImageTask
  private let recipe: TaskRecipe

  /// Two validation images, one more with a label, and one for the prior.
  init() throws {
    task = ImageTask(prompt: "Which?", answer: .choice(try Choices(["a", "b"])))
    var split = TaskSplit()
    split.validation = [50, 51].map { TaskSplit.Item(name: "\($0)", digest: digest($0)) }
    split.labeled = [
      TaskSplit.Item(name: "52", digest: digest(52), label: .init(text: "a", isHuman: true))
    ]
    recipe = TaskRecipe(task, studentPrecision: .w8a8, split: split, priorImages: [digest(53)])
  }

  private func run(candidates: Int) -> Conductor {
    var input = testInput(items: 1)
    (input.recipe, input.validation) = (recipe, 0)
    input.evaluationSets[0].items = recipe.validationImages.map {
      EvaluationQuestion(images: [$0], text: task.prompt)
    }
    let later = testPool(2 + candidates, 10).dropFirst(2).map(InstructionDraft.init)
    input.requestPlan = RequestPlan(perIteration: 1, candidates: later)
    return Conductor(
      instructions: 2, images: 2, input: input,
      change: { ($0.method.iterations, $0.method.selection) = (2, .margin) }, reply: { _ in "-1" })
  }

  /// Replies by item, with these logprobs of `a`; `b` has -1.
  private func replies(_ logprobs: Float...) -> [Int: GenerationResult] {
    logprobs.enumerated().reduce(into: [:]) { replies, item in
      replies[item.offset] = GenerationResult(
        text: "", tokens: [], stop: .stopToken, promptTokens: 1, choiceLogprobs: [item.element, -1])
    }
  }

  @Test("selects its next images, and neither judges nor augments")
  func phases() {
    let first: [RunPhase] = [
      .pretraining, .evaluating(iteration: 0), .answering(iteration: 1), .fineTuning(iteration: 1),
      .evaluating(iteration: 1),
    ]
    let second: [RunPhase] = [
      .selecting(iteration: 1), .answering(iteration: 2), .fineTuning(iteration: 2),
      .evaluating(iteration: 2),
    ]
    #expect(run(candidates: 3).phases == first + second + [.finished])
    #expect(run(candidates: 0).phases == first + [.finished])
    #expect(run(candidates: 0).requests.last == .finish(.exhausted(afterIteration: 1)))
  }

  @Test("asks the untrained student like a teacher, and no model without the image")
  func requests() throws {
    for job in run(candidates: 3).jobs {
      let request = try #require(job.request.generation)
      var isFineTuned = job.purpose.role == .student
      if case .evaluation(let subject, _, _, let iteration) = job.purpose {
        #expect(subject != .studentBlind)
        isFineTuned = iteration > 0
      }
      let precision: Precision = job.purpose.role == .student ? .w8a8 : .f32
      let prompt = task.prompt(in: .plain, precision, isFineTuned: isFineTuned)
      let image = try #require(request.prompt.image)
      #expect(request == prompt.request(about: image, to: request.model))
    }
  }

  @Test("scores the random sample alone, against the teacher's answers corrected for its prior")
  func score() throws {
    // The teacher prefers `a` on any image, and does so only a little on the second.
    let teacher = replies(0, -0.9, 0, 0)
    let scored = try recipe.score(
      replies(0, 0, 0, -1), of: .student, iteration: 1, teacher: teacher)
    #expect(scored.credits == [0: 1, 1: 0])
    #expect(throws: TaskRecipe.UnusableTeacher.self) {
      try recipe.score([:], of: .teacher, iteration: 0, teacher: [:])
    }
  }
}
