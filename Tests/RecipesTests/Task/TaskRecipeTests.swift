import ComdChat
import ComdCoordinatorRuntime
import ComdMessages
import ComdSettings
import ComdSharedRules
import ComdStore
import ComdTaskRules
import TestSupport
import Testing

@testable import ComdSharedSteps

@Suite("The recipe for a task")
struct TaskRecipeTests {
  private let firstPhases: [RunPhase] = [
    .pretraining, .evaluating(0), .answering(1), .fineTuning(1), .evaluating(1),
  ]

  @Test("selects its next images, and neither judges nor augments")
  func phases() async throws {
    let run = try MemoryRun(Scenario.taskWithVLM.inputs())
    let outcome = try await run.finish()
    let later: [RunPhase] = [.selecting(1), .answering(2), .fineTuning(2), .evaluating(2)]
    #expect(run.events.phases == firstPhases + later + [.finished])
    #expect(Set(run.events.jobs.map(\.role)) == [.teacher, .student])
    #expect(run.computed(by: .teacher).count <= 50)

    let margins = run.jobs(of: .candidates(iteration: 1)).map {
      (margin: $0.plausibleResult.margin ?? .infinity, image: $0.request.image)
    }
    let selected = outcome.trainingImages.filter { $0.iteration == 2 }.map(\.digest)
    let smallest = margins.sorted { $0.margin < $1.margin }.prefix(selected.count)
    #expect((1..<margins.count).contains(selected.count))
    #expect(Set(smallest.map(\.image)) == Set(selected))
  }

  @Test("ends after the first iteration if no image is left to select")
  func exhausted() async throws {
    let inputs = try TinyInputs(images: 20, isClassifier: false, method: "iterations: 2")
    let run = try MemoryRun(inputs)
    #expect(try await run.finish().ends(with: .exhausted(afterIteration: 1)))
    #expect(run.events.phases == firstPhases + [.finished])
  }

  @Test("has a classifier as its student without a training run")
  func adopted() async throws {
    let run = try MemoryRun(Scenario.taskWithClassifier.inputs())
    let outcome = try await run.finish()
    #expect(outcome.students.map(\.iteration) == [1, 2] && run.events.plans.isEmpty)
    #expect(try await run.finish().students == outcome.students)
  }

  @Test("asks the untrained student like a teacher, and no model without the image")
  func requests() async throws {
    let run = try MemoryRun(Scenario.taskWithVLM.inputs())
    run.settings.answeringPrecision = .w8a8
    run.settings.task?.calibrates = true
    try await run.finish()
    let task = try #require(run.settings.task).definition
    for (job, phase) in run.events.computed {
      let request = try #require(job.request.generation)
      let isStudent = job.role == .student
      let prompt = task.prompt(
        in: .plain, isStudent ? .w8a8 : .f32, isFineTuned: isStudent && phase != .evaluating(0))
      let image = try #require(request.prompt.image)
      #expect(request == prompt.request(about: image, to: request.model))
    }
  }

  @Test("asks about no training image if the teacher's validation answers are invalid")
  func uselessTeacher() async throws {
    let run = try MemoryRun(Scenario.activeLearning.inputs(), Workers { _ in "a dog" })
    await #expect(throws: TaskValidation.UnusableTeacher.self) { try await run.finish() }
    #expect(run.events.phases == [.evaluating(0)])
  }

  @Test("trains and evaluates an active learner only once, and computes no features twice")
  func activeLearning() async throws {
    let run = try MemoryRun(Scenario.activeLearning.inputs())
    let outcome = try await run.finish()
    let selecting: [RunPhase] = (1...3).flatMap { [.answering($0), .probing($0)] }
    #expect(
      run.events.phases == [.evaluating(0)] + selecting
        + [.evaluating(3), .finished])
    #expect(outcome.verdict?.classifier != nil && outcome.savedIteration == 3)
    // The classifier's answers come from the features, and need no worker.
    #expect(!run.events.computed.contains { $0.phase == .evaluating(3) })
    #expect(Set(outcome.trainingImages.map(\.digest)).count == outcome.trainingImages.count)
  }

  @Test("fits a classifier on the images of all iterations")
  func classifierScope() async throws {
    let run = try MemoryRun(Scenario.activeLearning.inputs())
    let outcome = try await run.finish()
    let student = try #require(outcome.students.last)
    #expect(try run.store().images(learnedBy: student) == Set(outcome.trainingImages.map(\.digest)))
  }

  @Test("skips an unreadable image, even if the features of all others are in the ledger")
  func unreadableImage() async throws {
    let inputs = try TinyInputs(images: 30, isClassifier: true)
    let first = try MemoryRun(inputs)
    first.workers.reply = { job in
      job.request.image == TinyInputs.image(0) && job.role == .student ? nil : job.plausibleResult
    }
    let expected = try await first.finish()

    let second = try MemoryRun(inputs, first.workers)
    let store = try RunStore(folder: second.folder)
    _ = try store.importResults(from: first.folder)
    store.close()
    #expect(try await second.finish().students == expected.students)
    #expect(Set(second.computed(by: .student).map(\.request.image)) == [TinyInputs.image(0)])
  }
}
