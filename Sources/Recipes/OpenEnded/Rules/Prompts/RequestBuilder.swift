import ComdChat
public import ComdData
public import ComdMessages
public import ComdSharedRules

/// Builds every request about an instruction: its prompt, its sampling parameters and its seed.
///
/// A request's seed depends only on what the request is for. Requests without sampling have seed 0,
/// so judging the same two answers is the same request in every iteration, and is computed once.
public struct RequestBuilder: Sendable {
  /// The models that do not change during a run.
  public struct Models: Hashable, Sendable {
    public var teacher: Digest
    public var judge: Digest
    public var augmentor: Digest

    /// The judge and the augmentor default to the teacher.
    public init(teacher: Digest, judge: Digest? = nil, augmentor: Digest? = nil) {
      self.teacher = teacher
      self.judge = judge ?? teacher
      self.augmentor = augmentor ?? teacher
    }
  }

  public let models: Models
  private let roles: Roles
  private let prompts: PromptSet
  private let seeds: Seeds

  public init(models: Models, roles: Roles, prompts: PromptSet, seeds: Seeds) {
    self.models = models
    self.roles = roles
    self.prompts = prompts
    self.seeds = seeds
  }

  /// Asks the teacher for an instruction about an image, with the augmentor's sampling parameters.
  public func firstInstruction(_ item: BootstrapPlan.Item) -> GenerationRequest {
    var role = roles.teacher
    role.sampling = roles.augmentor.sampling
    let prompt = prompts.firstInstruction(about: item.image, turn: item.turn, in: role.template)
    let seed = seeds.firstInstruction(about: item.image, turn: item.turn)
    return request(to: models.teacher, as: role, prompt, form: role.instructionForm, seed: seed)
  }

  /// `T(V_k, X_k)`, which is the same request in every iteration.
  public func teacherAnswer(to instruction: Instruction) -> GenerationRequest {
    let prompt = prompts.answer(instruction.messages, in: roles.teacher.template)
    let seed = seeds.teacherAnswer(to: instruction.id)
    return request(to: models.teacher, as: roles.teacher, prompt, seed: seed)
  }

  /// Asks the teacher for the answers to several questions. An instruction's token limit applies to
  /// each, because the teacher may repeat the question.
  public func teacherAnswers(to list: QuestionList) -> GenerationRequest {
    var role = roles.teacher
    role.sampling.maxTokens = roles.augmentor.sampling.maxTokens * list.questions.count
    let prompt = prompts.answers(to: list, in: role.template)
    let seed = seeds.teacherAnswer(to: list.questions[0].id)
    return request(to: models.teacher, as: role, prompt, seed: seed)
  }

  /// `S(V_k, X_k)` of the student after this iteration's fine-tuning.
  public func answer(of student: Digest, to instruction: Instruction, iteration: Int)
    -> GenerationRequest
  {
    let prompt = prompts.answer(instruction.messages, in: roles.student.template)
    let seed = seeds.studentAnswer(to: instruction.id, iteration: iteration)
    return request(to: student, as: roles.student, prompt, seed: seed)
  }

  /// The student's greedy answer, as a user would get it.
  public func greedyAnswer(of student: Digest, to instruction: Instruction) -> GenerationRequest {
    greedyAnswer(of: student, as: roles.student, to: instruction)
  }

  /// The same with another token limit than that of the user's instructions.
  public func greedyAnswer(of student: Digest, to instruction: Instruction, within tokens: Int)
    -> GenerationRequest
  {
    var role = roles.student
    role.sampling.maxTokens = tokens
    return greedyAnswer(of: student, as: role, to: instruction)
  }

  /// The beginning of the student's greedy answer, from which its margin is taken.
  ///
  /// A sampled token may be unlikely although the student is sure. A long answer always has some
  /// unlikely token, so only the first 16 count.
  public func scoring(of candidate: Instruction, by student: Digest) -> GenerationRequest {
    greedyAnswer(of: student, to: candidate, within: min(roles.student.sampling.maxTokens, 16))
  }

  /// The teacher's greedy answer, with which one from a list is compared.
  public func greedyTeacherAnswer(to instruction: Instruction) -> GenerationRequest {
    greedyAnswer(of: models.teacher, as: roles.teacher, to: instruction)
  }

  private func greedyAnswer(of model: Digest, as role: RoleSettings, to instruction: Instruction)
    -> GenerationRequest
  {
    var role = role
    role.sampling = RoleSampling(temperature: 0, maxTokens: role.sampling.maxTokens)
    let prompt = prompts.answer(instruction.messages, in: role.template)
    return request(to: model, as: role, prompt, seed: 0)
  }

  /// Asks the judge to score both answers, in one order (eq. 5).
  public func judgment(
    of answers: AnswerPair, order: PresentationOrder, scores: ScoreSource, iteration: Int,
    attempt: Int
  ) -> GenerationRequest {
    let seed = seeds.judgment(
      of: answers.instruction.id, iteration: iteration, order: order, attempt: attempt)
    var request = judgment(of: answers, order: order, scores: scores, seed: seed)
    // With the same seed, a retry would find the stored reply that could not be parsed.
    if !isSampled(request.form, roles.judge) { request.sampling.seed = UInt64(attempt - 1) }
    return request
  }

  /// A judgment for the judge's trial, in which the student's answer belongs to another
  /// instruction.
  public func judgment(
    of answers: AnswerPair, for question: JudgeTrial.Question, scores: ScoreSource
  )
    -> GenerationRequest
  {
    judgment(of: answers, order: question.order, scores: scores, seed: seeds.judgeTrial(question))
  }

  /// Asks the augmentor for an instruction like each source. The token limit applies to each, and
  /// a long answer adds that of the teacher.
  public func newInstructions(_ asked: AugmentorRequest, iteration: Int) -> GenerationRequest {
    var role = roles.augmentor
    role.sampling.maxTokens *= asked.sources.count
    role.sampling.maxTokens +=
      roles.teacher.sampling.maxTokens * (asked.turns?.count(where: \.isLong) ?? 0)
    let prompt = prompts.newInstructions(asked, in: role.template)
    let seed = seeds.newInstructions(asked.index, iteration: iteration)
    // As JSON, each pair would take a third more tokens.
    let form = asked.includesAnswers ? .text : role.instructionForm
    return request(to: models.augmentor, as: role, prompt, form: form, seed: seed)
  }

  /// Asks a question of an evaluation set as it is worded there.
  ///
  /// - Parameters:
  ///   - index: the set's index among the run's evaluation sets.
  ///   - model: the subject's model.
  public func evaluation(
    item: Int, of set: EvaluationQuestions, at index: Int, by subject: EvaluationSubject,
    model: Digest, iteration: Int
  ) -> GenerationRequest {
    var role = roles[subject.role]
    role.sampling = set.sampling
    let question = (subject == .teacher ? set.teacherItems ?? set.items : set.items)[item]
    var messages = question.messages
    if subject == .studentBlind {
      for index in messages.indices {
        messages[index].parts = messages[index].texts.map { .text($0) }
      }
    }
    let template = role.template
    let prompt = template.prefilling(
      prompts.answer(messages, in: template), with: question.answerPrefix)
    let form = question.choices.map { template.choice(of: $0, after: question.answerPrefix) }
    let seed = seeds.evaluation(set: index, item: item, iteration: iteration)
    return request(to: model, as: role, prompt, form: form ?? .text, seed: seed)
  }

  private func judgment(
    of answers: AnswerPair, order: PresentationOrder, scores: ScoreSource, seed: UInt64
  ) -> GenerationRequest {
    let template = roles.judge.template
    let prompt = prompts.judgement(
      of: answers.instruction.transcript, images: answers.instruction.images,
      teacher: answers.teacher, student: answers.student, order: order, scores: scores,
      in: template)
    let form = template.judgement(scores)
    return request(to: models.judge, as: roles.judge, prompt, form: form, seed: seed)
  }

  private func isSampled(_ form: ReplyForm, _ role: RoleSettings) -> Bool {
    (form == .text || form == .instructions) && role.sampling.temperature > 0
  }

  private func request(
    to model: Digest, as role: RoleSettings, _ prompt: Prompt, form: ReplyForm = .text, seed: UInt64
  ) -> GenerationRequest {
    let sampling = Sampling(
      temperature: role.sampling.temperature, topP: role.sampling.topP,
      maxTokens: max(role.sampling.maxTokens, role.reasoningTokens),
      seed: isSampled(form, role) ? seed : 0, stops: role.template.stops)
    return GenerationRequest(
      model: model, prompt: prompt, sampling: sampling, precision: role.precision, form: form)
  }
}

extension RoleSettings {
  fileprivate var instructionForm: ReplyForm { usesStructuredOutput ? .instructions : .text }
}

/// An instruction with the two answers that the judge compares.
public struct AnswerPair: Hashable, Sendable {
  public var instruction: Instruction
  public var teacher: String
  public var student: String

  public init(_ instruction: Instruction, teacher: String, student: String) {
    self.instruction = instruction
    self.teacher = teacher
    self.student = student
  }
}
