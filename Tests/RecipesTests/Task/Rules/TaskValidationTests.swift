import ComdMessages
import ComdSharedRules
import TestSupport
import Testing

@testable import ComdTaskRules

/// A choice between `a`, which has this logprob, and `b`, which has -1.
private func choice(_ logprob: Float) -> GenerationResult {
  GenerationResult(
    text: "", tokens: [], stop: .stopToken, promptTokens: 1, choiceLogprobs: [logprob, -1])
}

private func byItem(_ replies: [GenerationResult]) -> [Int: GenerationResult] {
  Dictionary(uniqueKeysWithValues: zip(0..., replies))
}

private func item(_ number: UInt64, label: String? = nil) -> TaskSplit.Item {
  TaskSplit.Item(
    name: "\(number)", digest: digest(number), label: label.map { .init(text: $0, isHuman: true) })
}

private func choiceTask() throws -> ImageTask {
  ImageTask(prompt: "Which?", answer: .choice(try Choices(["a", "b"])))
}

@Suite("The validation of a task")
struct TaskValidationTests {
  /// It has two validation images, one more with a label, and one for the prior.
  private let validation: TaskValidation
  /// The teacher prefers `a` on any image, and does so only a little on the second.
  private let teacher = byItem([0, -0.9, 0, 0].map(choice))

  init() throws {
    var split = TaskSplit()
    split.validation = [item(50), item(51)]
    split.labeled = [item(52, label: "a")]
    validation = TaskValidation(try choiceTask(), split: split, priorImages: [digest(53)])
  }

  @Test("scores the random sample alone, against the teacher's answers corrected for its prior")
  func score() {
    #expect(validation.images == (50...53).map(digest))
    let student = validation.answers(in: byItem([0, 0, 0, -1].map(choice)), isZeroShot: false)
    #expect(validation.score(student: student, teacher: teacher).credits == [0: 1, 1: 0])
  }

  @Test("corrects a student for its own prior only before it is fine-tuned")
  func zeroShot() {
    let answers = [true, false].map { validation.answers(in: teacher, isZeroShot: $0)[digest(51)] }
    #expect(answers.map { $0?.text } == ["b", "a"])
  }

  @Test("measures the loss on the corrected answers, or on an image's label")
  func targets() throws {
    #expect(validation.targets(teacher: teacher).map(\.answer) == ["a", "b"])
    var split = TaskSplit()
    split.validation = [item(50, label: "b"), item(51), item(52)]
    let targets = TaskValidation(try choiceTask(), split: split, priorImages: [])
      .targets(teacher: [0: choice(0), 2: choice(0)])
    #expect(targets.map(\.answer) == ["b", "a"] && targets.map(\.image) == [50, 52].map(digest))
  }

  @Test("leaves out the teacher's invalid answers with a warning, and stops if most are invalid")
  func invalid() throws {
    #expect(try validation.score(teacher: teacher).warning == nil)
    var replies = teacher
    replies[0] = testResult("A dog.")
    let scored = try validation.score(teacher: replies)
    #expect(scored.credits == [1: 1] && scored.warning?.contains("1 of 2 answers") == true)
    replies[1] = nil
    #expect(throws: TaskValidation.UnusableTeacher.self) { try validation.score(teacher: replies) }
  }
}

@Suite("A training example of a task")
struct TaskExampleTests {
  private let images = [item(1), item(2, label: "b")].numbered(after: 10, iteration: 2)

  @Test("is numbered after those of earlier iterations, and has its image's label if there is one")
  func labeled() {
    #expect(images.map(\.number) == [11, 12] && images.allSatisfy { $0.iteration == 2 })
    #expect(images.map { TaskExample(labeled: $0)?.answer } == [nil, "b"])
  }

  @Test("has the teacher's choice after the correction for its prior, with all probabilities")
  func corrected() throws {
    let task = try choiceTask()
    #expect(TaskExample(images[0], reply: choice(-0.9), to: task, prior: nil)?.answer == "a")
    let example = try #require(
      TaskExample(images[0], reply: choice(-1), to: task, prior: [0.8, 0.2]))
    #expect(example.answer == "b" && example.logprobs.count == 1)
    #expect(zip(example.probabilities, [0.2, 0.8]).count { abs($0 - $1) < 1e-6 } == 2)
    #expect(TaskExample(images[0], reply: testResult("A dog."), to: task, prior: nil) == nil)
  }

  @Test("is the choice that an endpoint has named, unless it is marked as corrected")
  func ownChoice() throws {
    let task = try choiceTask()
    var reply = choice(-0.9)
    #expect(task.answer(in: reply, prior: [0.5, 0.5])?.isCorrected == false)
    #expect(task.answer(in: reply, prior: [0.8, 0.2])?.isCorrected == true)

    // A server that samples may name the less probable choice.
    reply.text = "b"
    let own = try #require(task.answer(in: reply))
    #expect(own.text == "b" && !own.isCorrected)
    let corrected = try #require(task.answer(in: reply, prior: [0.5, 0.5]))
    #expect(corrected.text == "a" && corrected.isCorrected)
  }

  @Test("is truncated at the token limit only if it is free text")
  func truncated() throws {
    let reply = GenerationResult(text: "a", tokens: [1], stop: .maxTokens, promptTokens: 1)
    let tasks = [ImageTask(prompt: "What?", answer: .text), try choiceTask()]
    let examples = tasks.map { TaskExample(images[0], reply: reply, to: $0, prior: nil) }
    #expect(examples.map { $0?.isTruncated } == [true, false])
  }
}
