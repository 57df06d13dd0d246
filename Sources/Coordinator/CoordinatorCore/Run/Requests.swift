import ChatTemplates
import Distillation
public import Domain

// The requests to the models. This is the only place where a purpose becomes a request.

extension RunMachine {
  /// Nil if an instruction or answer that the request needs is missing.
  func request(for purpose: JobKind, of input: RunInput) -> JobRequest? {
    guard case .fineTuning(let iteration) = purpose else {
      return generationRequest(for: purpose, of: input).map { .generation($0) }
    }
    return state.begun[TrainingID(iteration: iteration)].map { fineTuningRequest($0.plan) }
  }

  private func generationRequest(for purpose: JobKind, of input: RunInput) -> GenerationRequest? {
    switch purpose {
    case .firstInstruction(let image, let turn):
      // Sampled like the augmentor's instructions.
      let prompt = settings.prompts.firstInstruction(
        about: image, turn: turn, in: settings.teacherTemplate)
      return request(purpose, model: input.teacher, prompt: prompt, settings.augmentor)
    case .teacherAnswer(let id):
      return state.pools[id].map { teacherAnswerRequest($0, of: input) }
    case .studentAnswer(let id, let iteration):
      return state.pools[id].map { studentAnswerRequest($0, iteration: iteration, of: input) }
    case .judgement(let id, _, let order, _):
      guard let instruction = state.pools[id], case .text(let teacher) = state.teacherAnswers[id],
        case .text(let student) = state.studentAnswers[id]
      else { return nil }
      return judgementRequest(
        purpose, instruction, order, (teacher, student), scores: state.scores, of: input)
    case .judgeCheck(let index, let order, let attempt):
      let pair = state.judgePairs[index]
      guard let instruction = state.pools[pair.instruction],
        case .text(let matching) = state.teacherAnswers[pair.instruction],
        case .text(let other) = state.teacherAnswers[pair.other]
      else { preconditionFailure("the pairs are drawn from answered instructions") }
      return judgementRequest(
        purpose, instruction, order, (matching, other),
        scores: state.judgeTrial.scores(attempt: attempt), of: input)
    case .candidate(let index, let iteration):
      return candidateRequest(index, iteration: iteration, of: input)
    case .newInstruction(let source, let iteration):
      return state.pools[source].map {
        newInstructionRequest(from: $0, iteration: iteration, of: input)
      }
    case .evaluation(let subject, let set, let item, let iteration):
      return evaluationRequest(
        EvaluationRun(subject: subject, set: set), item: item, iteration: iteration, of: input)
    case .fineTuning: return nil
    }
  }

  /// The command is part of the request, so a different command does not reuse these results.
  private func fineTuningRequest(_ plan: TrainingPlan) -> JobRequest {
    let recipe = plan.recipe
    return .fineTuning(
      ExternalFineTuning(
        student: plan.model, samples: plan.dataset, command: settings.fineTuningCommand ?? "",
        batch: recipe.batch, epochs: recipe.epochs, learningRate: recipe.learningRate,
        seed: Int(recipe.seed & 0x7fff_ffff)))
  }

  /// The requests that the teacher has not answered yet: for the first instructions, or else for
  /// answers to the tuning pool.
  public var teacherRequests: [(address: Digest, request: GenerationRequest)] {
    guard let input else { return [] }
    let unanswered: [JobKind] =
      input.bootstrap?.jobs.filter { state.firstReplies[$0] == nil }
      ?? state.pools.tuning.filter { state.teacherAnswers[$0.id] == nil }
      .map { .teacherAnswer($0.id) }
    return unanswered.compactMap { generationRequest(for: $0, of: input) }
      .map { (address(.generation($0)), $0) }
  }

  /// Requests without sampling have seed 0, so judging the same two answers is the same request in
  /// every iteration and is computed once. If the judge's reply could not be parsed, the retry uses
  /// the next seed; otherwise it would hit the cached reply.
  private func request(
    _ purpose: JobKind, model: Digest, prompt: Prompt, _ role: RoleSampling,
    form: ReplyForm = .text
  ) -> GenerationRequest {
    let isSampled = form == .text && role.temperature > 0
    var commonSeed: UInt64 = 0
    if case .judgement(_, _, _, let attempt) = purpose { commonSeed = UInt64(attempt - 1) }
    let format = settings.format(of: purpose.role)
    return GenerationRequest(
      model: model, prompt: prompt,
      sampling: Sampling(
        temperature: role.temperature, topP: role.topP, maxTokens: role.maxTokens,
        seed: isSampled ? state.seeds.sampling(for: purpose) : commonSeed,
        stops: format.template.stops),
      precision: format.precision, form: form)
  }

  /// `T(V_k, X_k)`: the same request in every iteration, so it is generated once.
  private func teacherAnswerRequest(
    _ instruction: Instruction, of input: RunInput
  ) -> GenerationRequest {
    if let task = settings.task, let image = instruction.images.first {
      return task.teacher.request(about: image, to: input.teacher)
    }
    return request(
      .teacherAnswer(instruction.id), model: input.teacher,
      prompt: settings.prompts.answer(instruction.messages, in: settings.teacherTemplate),
      settings.teacher)
  }

  /// `S(V_k, X_k)` of the student after this iteration's fine-tuning.
  private func studentAnswerRequest(
    _ instruction: Instruction, iteration: Int, of input: RunInput
  ) -> GenerationRequest {
    request(
      .studentAnswer(instruction.id, iteration: iteration),
      model: state.student(after: iteration, base: input.student),
      prompt: settings.prompts.answer(instruction.messages, in: settings.studentTemplate),
      settings.student)
  }

  /// Greedy, because a sampled token may be unlikely although the student is sure.
  private func candidateRequest(
    _ index: Int, iteration: Int, of input: RunInput
  ) -> GenerationRequest {
    let instruction = state.candidates[index].instruction
    let model = state.student(after: iteration, base: input.student)
    if let task = settings.task, let image = instruction.images.first {
      return task.student.request(about: image, to: model)
    }
    return request(
      .candidate(index, iteration: iteration), model: model,
      prompt: settings.prompts.answer(instruction.messages, in: settings.studentTemplate),
      RoleSampling(temperature: 0, maxTokens: settings.student.maxTokens))
  }

  private func judgementRequest(
    _ purpose: JobKind, _ instruction: Instruction, _ order: PresentationOrder,
    _ answers: (teacher: String, student: String), scores: ScoreSource, of input: RunInput
  ) -> GenerationRequest {
    let template = settings.format(of: .judge).template
    return request(
      purpose, model: input.judge ?? input.teacher,
      prompt: settings.prompts.judgement(
        of: instruction.transcript, images: instruction.images, teacher: answers.teacher,
        student: answers.student, order: order, scores: scores, in: template),
      settings.judge, form: template.judgement(scores))
  }

  private func newInstructionRequest(
    from source: Instruction, iteration: Int, of input: RunInput
  ) -> GenerationRequest {
    var instruction = source
    if let fresh = state.freshImages[source.id] { instruction.images = [fresh] }
    return request(
      .newInstruction(from: instruction.id, iteration: iteration),
      model: input.augmentor ?? input.teacher,
      prompt: settings.prompts.newInstruction(
        from: instruction, in: settings.format(of: .augmentor).template),
      settings.augmentor)
  }

  private func evaluationRequest(
    _ evaluation: EvaluationRun, item: Int, iteration: Int, of input: RunInput
  ) -> GenerationRequest {
    let set = input.evaluationSets[evaluation.set]
    let isTeacher = evaluation.subject == .teacher
    let question = (isTeacher ? set.teacherItems ?? set.items : set.items)[item]
    let template = isTeacher ? settings.teacherTemplate : settings.studentTemplate
    let model = isTeacher ? input.teacher : state.student(after: iteration, base: input.student)
    if let task = settings.task, evaluation.set == input.validation,
      let image = question.images.first
    {
      let prompt = isTeacher ? task.teacher : iteration == 0 ? task.untrained : task.student
      return prompt.request(about: image, to: model)
    }
    var messages = question.messages
    for index in messages.indices where evaluation.subject == .studentBlind {
      messages[index].parts = messages[index].texts.map { .text($0) }
    }
    let purpose = JobKind.evaluation(
      evaluation.subject, set: evaluation.set, item: item, iteration: iteration)
    let prompt = settings.prompts.answer(messages, in: template)
    return request(
      purpose, model: model, prompt: template.prefilling(prompt, with: question.answerPrefix),
      set.sampling,
      form: question.choices.map { template.choice(of: $0, after: question.answerPrefix) } ?? .text)
  }
}
