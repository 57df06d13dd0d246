import ComdChat
import ComdMessages
public import ComdOpenEndedRules
public import ComdShapes

/// A question and its target answer, as strings.
public struct LessonItem: Hashable, Sendable {
  public var question: String
  public var answer: String

  public init(question: String, answer: String) {
    self.question = question
    self.answer = answer
  }
}

/// One training sample: an image with all its questions and answers.
public struct Lesson: Hashable, Sendable {
  public var scene: Scene
  public var items: [LessonItem]

  public init(scene: Scene, items: [LessonItem]) {
    self.scene = scene
    self.items = items
  }
}

/// The proportions of the tasks in a teacher's training data.
public struct TeacherMix: Hashable, Sendable {
  public var answers: Int
  public var judgements: Int
  public var minNewInstructions: Int
  public var captions: Int

  public init(answers: Int, judgements: Int, minNewInstructions: Int, captions: Int) {
    self.answers = answers
    self.judgements = judgements
    self.minNewInstructions = minNewInstructions
    self.captions = captions
  }

  var total: Int { answers + judgements + minNewInstructions + captions }
}

/// Generates lessons. A lesson is a pure function of seed and index.
///
/// The prompts of judge and augmentor come from the same functions as in a run, so the two cannot
/// differ.
public struct LessonWriter: Sendable {
  public var prompts: PromptSet
  public var seed: UInt64

  public init(prompts: PromptSet, seed: UInt64) {
    self.prompts = prompts
    self.seed = seed
  }

  /// A lesson for the teacher: `count` items in the proportions of `mix`.
  public func teacherLesson(
    _ index: UInt64, items count: Int, mix: TeacherMix,
    kinds: [QuestionKind] = QuestionKind.allCases
  ) -> Lesson {
    var random = SeededRandom(seed: seed, "teacher lesson", index)
    let scene = Scene.sample(from: .building, using: &random)
    let exercises = scene.exercises(count, of: kinds, using: &random)
    let items = exercises.map { exercise in
      item(about: exercise, in: scene, mix: mix, using: &random)
    }
    return Lesson(scene: scene, items: items)
  }

  /// A lesson of answers to questions of `kinds`, and the image's caption among them.
  public func studentLesson(
    _ index: UInt64, items count: Int, kinds: [QuestionKind]
  ) -> Lesson {
    var random = SeededRandom(seed: seed, "student lesson", index)
    let scene = Scene.sample(from: .building, using: &random)
    var items = scene.exercises(count - 1, of: kinds, using: &random).map(answered)
    let wording = prompts.captions[random.below(prompts.captions.count)]
    items.insert(
      LessonItem(question: wording, answer: scene.caption), at: random.below(items.count + 1))
    return Lesson(scene: scene, items: items)
  }

  private func item(
    about exercise: Exercise, in scene: Scene, mix: TeacherMix, using random: inout SeededRandom
  ) -> LessonItem {
    var draw = random.below(mix.total)
    if draw < mix.answers { return answered(exercise) }
    draw -= mix.answers
    if draw < mix.judgements { return judged(exercise, in: scene, using: &random) }
    draw -= mix.judgements
    if draw < mix.minNewInstructions {
      let new = scene.variation(of: exercise.question, using: &random)
      return new.map { asked($0, after: exercise.question) } ?? answered(exercise)
    }
    let wording = prompts.captions[random.below(prompts.captions.count)]
    return LessonItem(question: wording, answer: scene.caption)
  }

  func answered(_ exercise: Exercise) -> LessonItem {
    LessonItem(question: exercise.question.text, answer: exercise.answer.text)
  }

  /// Two answers to compare: usually one correct and one wrong, sometimes both wrong or both
  /// correct.
  private func judged(
    _ exercise: Exercise, in scene: Scene, using random: inout SeededRandom
  ) -> LessonItem {
    let truth = exercise.answer.text
    let wrong = scene.mistake(about: exercise, using: &random)
    let pair =
      switch random.below(8) {
      case 0: (truth, truth)
      case 1, 2: (wrong, scene.mistake(about: exercise, using: &random))
      case 3...7: random.below(2) == 0 ? (truth, wrong) : (wrong, truth)
      case let other: preconditionFailure("0…7 expected, \(other) drawn")
      }
    return judgement(of: exercise, first: pair.0, second: pair.1, in: scene)
  }

  /// The judge's prompt about two answers, with the oracle's scores as the reply.
  public func judgement(
    of exercise: Exercise, first: String, second: String, in scene: Scene
  ) -> LessonItem {
    let prompt = prompts.judgement(
      of: exercise.question.text, images: [], teacher: first, student: second,
      order: .teacherFirst, in: .plain)
    let scores = [first, second].map { scene.score($0, truth: exercise.answer) }
    return LessonItem(question: prompt.firstText, answer: "\(scores[0]) \(scores[1])")
  }

  /// The augmentor's prompt, with a new question as the reply.
  private func asked(_ new: Question, after old: Question) -> LessonItem {
    let instruction = Instruction(
      id: InstructionID(1), images: [], text: old.text, type: old.query.kind.type,
      lineage: .imported(record: "", turn: 0))
    let prompt = prompts.newInstructions(AugmentorRequest(like: instruction), in: .plain)
    return LessonItem(question: prompt.firstText, answer: new.text)
  }
}

extension Prompt {
  /// The text before the first special token: in the plain template, the question.
  fileprivate var firstText: String {
    for case .text(let text) in parts { return text }
    return ""
  }
}
