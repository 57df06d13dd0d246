import ChatTemplates
public import Domain

/// A method of distillation: `TaskRecipe` or `CompetitiveRecipe`.
///
/// The coordinator knows how to perform each `RunPhase`. The recipe decides which phase comes next,
/// what the models are asked, what the student is trained on, and when it agrees with its teacher.
/// It is pure: it reads no file and no clock, so that a run can be simulated and replayed.
public protocol Recipe: Hashable, Codable, Sendable {
  /// Its name in journals.
  static var name: String { get }

  /// The phase after `state.phase`, which has ended.
  func nextPhase(of input: RunInput, in state: RunState) -> RunPhase

  /// Why a finished run has stopped.
  func completion(of input: RunInput, in state: RunState) -> Completion

  /// What a model is asked for a job of the current phase; nil if the recipe has no such job, or an
  /// answer that the request needs is missing.
  func request(for job: JobKind, of input: RunInput, in state: RunState) -> GenerationRequest?

  /// What the student is trained to answer, for each of the teacher's replies; nil for an invalid
  /// reply.
  ///
  /// - Parameter validation: the teacher's replies to the validation set, by item.
  func examples(
    from replies: [(instruction: Instruction, reply: GenerationResult)],
    validation: [Int: GenerationResult]
  ) -> [AnsweredInstruction?]

  /// What the validation loss is measured on, in random order.
  ///
  /// - Parameter teacher: its replies to the validation set, by item.
  func validationExamples(_ teacher: [Int: GenerationResult]) -> [Turn<Digest>]

  /// The models that answer the validation set after an iteration; 0 is before the first.
  func validationSubjects(after iteration: Int) -> [EvaluationSubject]

  /// Scores a subject's replies to the validation set against the teacher's. Both are by item.
  ///
  /// - Parameter iteration: of the student; 0 before fine-tuning, and for the teacher.
  /// - Throws: if the teacher's replies show that the run should not continue.
  func score(
    _ replies: [Int: GenerationResult], of subject: EvaluationSubject, iteration: Int,
    teacher: [Int: GenerationResult]
  ) throws -> ValidationCredits
}

/// How far a subject agrees with the teacher on the validation set.
public struct ValidationCredits: Hashable, Sendable {
  /// From 0 to 1, by item. An item that does not count has none.
  public var credits: [Int: Double]
  /// For the run's log.
  public var note: String?
  public var warning: String?

  public init(_ credits: [Int: Double]) { self.credits = credits }
}

// MARK: - What recipes share

extension RunState {
  /// Whether the last iterations, up to this one, have gained next to nothing in validation.
  public func hasPlateaued(_ input: RunInput, in iteration: Int) -> Bool {
    input.validation.map { evaluations.hasPlateaued(in: iteration, on: $0) } ?? false
  }

  /// A request to the model of a job's role, with that role's sampling unless another is given.
  ///
  /// Requests without sampling have seed 0, so judging the same two answers is the same request in
  /// every iteration and is computed once. If the judge's reply could not be parsed, the retry uses
  /// the next seed; otherwise it would hit the cached reply.
  func request(
    _ job: JobKind, of input: RunInput, _ prompt: Prompt, sampling: RoleSampling? = nil,
    form: ReplyForm = .text
  ) -> GenerationRequest {
    let role = roles[job.role]
    let sampling = sampling ?? role.sampling
    let isSampled = form == .text && sampling.temperature > 0
    var commonSeed: UInt64 = 0
    if case .judgement(_, _, _, let attempt) = job { commonSeed = UInt64(attempt - 1) }
    return GenerationRequest(
      model: model(of: job.role, in: input), prompt: prompt,
      sampling: Sampling(
        temperature: sampling.temperature, topP: sampling.topP, maxTokens: sampling.maxTokens,
        seed: isSampled ? seeds.sampling(for: job) : commonSeed, stops: role.template.stops),
      precision: role.precision, form: form)
  }

  /// The request that asks a question of an evaluation set as it is worded there; nil for a job
  /// that is no evaluation.
  public func evaluationRequest(for job: JobKind, of input: RunInput) -> GenerationRequest? {
    guard case .evaluation(let subject, let index, let item, _) = job else { return nil }
    let (set, template) = (input.evaluationSets[index], roles[job.role].template)
    let question = (subject == .teacher ? set.teacherItems ?? set.items : set.items)[item]
    var messages = question.messages
    for index in messages.indices where subject == .studentBlind {
      messages[index].parts = messages[index].texts.map { .text($0) }
    }
    let prompt = prompts.answer(messages, in: template)
    return request(
      job, of: input, template.prefilling(prompt, with: question.answerPrefix),
      sampling: set.sampling,
      form: question.choices.map { template.choice(of: $0, after: question.answerPrefix) } ?? .text)
  }
}
