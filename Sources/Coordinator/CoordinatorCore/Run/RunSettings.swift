public import ChatTemplates
public import Distillation
public import Domain

/// All settings that a run's decisions depend on; the same after a restart.
public struct RunSettings: Hashable, Codable, Sendable {
  /// The run's name, which is sent to workers.
  public var run: String
  public var method: Method
  public var prompts: PromptSet
  /// Prompt formats of the teacher, which is also judge and augmentor, and of the student.
  public var teacherTemplate: ChatTemplate
  public var studentTemplate: ChatTemplate
  /// Prompt formats of the judge and the augmentor, if they are separate models; nil: the
  /// teacher's.
  public var judgeFormat: ModelFormat?
  public var augmentorFormat: ModelFormat?
  public var teacherPrecision = Precision.f32
  public var studentPrecision = Precision.f32
  /// Sampling by role; the seed follows from `method.seed` and the job's purpose.
  public var teacher: RoleSampling
  public var student: RoleSampling
  public var judge: RoleSampling
  public var augmentor: RoleSampling
  /// The recipe for projector pretraining. `seed` is replaced by `Seeds.training`, as in
  /// `finetune`.
  public var pretrain: TrainingRecipe
  /// The recipe for fine-tuning, in every iteration.
  public var finetune: TrainingRecipe
  /// The kernel set that the run is pinned to; nil until its first worker decides it.
  public var kernelSet: String?
  /// Whether results are looked up by address before jobs are handed out.
  public var reuse: Bool
  public var timing: Timing
  public var limits: Limits
  /// Fraction of a phase's jobs that may be quarantined. The run aborts if more than this fraction,
  /// and more than `badRecordsMin`, are.
  public var badRecordShare = 0.01
  public var scores = ScoreSource.written
  /// The protocol version that workers have to use.
  public private(set) var protocolVersion = Domain.protocolVersion
  /// Whether workers use an external inference engine instead of the built-in one.
  public var hasExternalEngine = false
  /// Whether any result depends bitwise on the workers' kernels.
  public var dependsOnKernels = true
  /// Which results a second worker has to confirm; nil: none.
  public var verification: Verification?
  /// The external command that fine-tunes the student on one worker; nil: built-in data-parallel
  /// training.
  public var fineTuningCommand: String?
  public var answers = AnswerSource.teacher
  /// Set if the run has one prompt for all images.
  public var task: TaskPrompts?
  /// The fewest steps of each training run; see `TrainingRecipe.extended`.
  public var minPretrainSteps: Int?
  public var minFinetuneSteps: Int?
  /// This many jobs of a phase may always be quarantined, however small the phase is.
  static let badRecordsMin = 10

  public init(
    run: String, method: Method = Method(), prompts: PromptSet,
    teacherTemplate: ChatTemplate, studentTemplate: ChatTemplate,
    teacher: RoleSampling, student: RoleSampling, judge: RoleSampling, augmentor: RoleSampling,
    pretrain: TrainingRecipe, finetune: TrainingRecipe, kernelSet: String? = nil,
    reuse: Bool = true,
    timing: Timing = Timing(), limits: Limits = Limits()
  ) {
    self.run = run
    self.method = method
    self.prompts = prompts
    self.teacherTemplate = teacherTemplate
    self.studentTemplate = studentTemplate
    self.teacher = teacher
    self.student = student
    self.judge = judge
    self.augmentor = augmentor
    self.pretrain = pretrain
    self.finetune = finetune
    self.kernelSet = kernelSet
    self.reuse = reuse
    self.timing = timing
    self.limits = limits
  }
}

extension RunSettings {
  /// Whether all numbers are in a valid range. Those from `cluster.yaml` are, but a journal is
  /// untrusted input.
  public var isSound: Bool {
    let roles = [teacher, student, judge, augmentor]
    let prompts = task.map { [$0.teacher, $0.untrained, $0.student] } ?? []
    return [pretrain, finetune].allSatisfy(\.isSound) && timing.isSound && limits.isSound
      && (roles.map(\.maxTokens) + prompts.map(\.maxTokens)).allSatisfy(ClosedRange.tokens.contains)
      && ClosedRange.iterations.contains(method.iterations)
      && [method.judgeAttempts, method.turnsMax].allSatisfy(ClosedRange.attempts.contains)
      && ClosedRange.counts.contains(method.instructionCharactersMax)
      && Method.candidatesPerAnswerRange.contains(method.candidatesPerAnswer ?? 1)
  }
}

extension TrainingRecipe {
  fileprivate var isSound: Bool {
    ClosedRange.batches.contains(batch) && ClosedRange.epochs.contains(epochs)
      && ClosedRange.virtualRanks.contains(virtualRanks)
      && ClosedRange.steps.contains(checkpointEvery)
      && ClosedRange.counts.contains(optimizerReplicas)
  }
}

extension Timing {
  fileprivate var isSound: Bool {
    [
      tickEvery, heartbeatEvery, suspectAfter, goneAfter, reconnectPatience, leaseDuration,
      stuckAfter, speculateAfter, resendAfter, gatherPatience, regatherPatience,
      reconnectAllPatience, statePatience, firstStepPatience, stepPatienceMin, uploadPatience,
    ].allSatisfy((Duration.zero ... .seconds(1 << 30)).contains)
  }
}

extension Limits {
  fileprivate var isSound: Bool {
    [
      heldJobsMax, askedAheadMax, failedWorkersMax, failuresMax, lostWithMax, lostAloneMax,
      attemptsMax,
    ].allSatisfy(ClosedRange.counts.contains)
  }
}

/// How prompts are formatted for a model.
public struct ModelFormat: Hashable, Codable, Sendable {
  public var template: ChatTemplate
  public var precision: Precision
  public init(_ template: ChatTemplate, _ precision: Precision) {
    self.template = template
    self.precision = precision
  }
}

extension RunSettings {
  func format(of role: ModelRole) -> ModelFormat {
    let teacher = ModelFormat(teacherTemplate, teacherPrecision)
    return switch role {
    case .teacher: teacher
    case .judge: judgeFormat ?? teacher
    case .augmentor: augmentorFormat ?? teacher
    case .student: ModelFormat(studentTemplate, studentPrecision)
    }
  }
}

/// Sampling parameters of one role.
public struct RoleSampling: Hashable, Codable, Sendable {
  public var temperature: Double
  public var topP: Double
  public var maxTokens: Int
  public init(temperature: Double, topP: Double = 1, maxTokens: Int) {
    self.temperature = temperature
    self.topP = topP
    self.maxTokens = maxTokens
  }
}

/// Time limits. They bound how long a fault can delay the run; no result depends on them.
public struct Timing: Hashable, Codable, Sendable {
  /// How often the process promises to send `.tick`.
  public var tickEvery: Duration = .milliseconds(250)
  public var heartbeatEvery = TimingSettings().heartbeat
  /// Silence after which a worker gets no new work.
  public var suspectAfter = TimingSettings().suspectAfter
  /// Silence after which a worker's jobs go to others. It is longer for a worker that has returned
  /// from a longer silence before.
  public var goneAfter = TimingSettings().goneAfter
  /// How long a worker may be disconnected; long enough to reconnect.
  public var reconnectPatience: Duration = .milliseconds(500)
  /// How long a worker keeps a job without confirming that it holds it.
  public var leaseDuration = TimingSettings().lease
  /// No worker counts as stuck in a job earlier than this, however short its jobs usually are.
  public var stuckAfter: Duration = .seconds(60)
  /// How long an external fine-tuning job waits for the lost worker that has its checkpoints.
  public var fineTuningPatience: Duration { .seconds(600) }
  /// The delay before the last attempt, after which a job may be quarantined for crashing workers.
  /// Unrelated crashes and preemptions often happen within a minute of each other.
  public var lastAttemptPause: Duration { .seconds(120) }
  /// How long a result waits for a lost worker that could confirm it.
  public var confirmationPatience: Duration { .seconds(10) }
  /// No job is given to a second worker earlier than this.
  public var speculateAfter: Duration = .seconds(2)
  /// How long to wait for the answer to a training message before it is sent again.
  public var resendAfter: Duration = .seconds(3)
  /// How long a new training run waits for workers that are still fetching files.
  public var gatherPatience: Duration = .seconds(30)
  /// The same after a restart of the coordinator, when workers already have the files.
  public var regatherPatience: Duration = .seconds(5)
  /// How long after a restart of the coordinator no step begins, because workers reconnect one by
  /// one.
  public var reconnectAllPatience: Duration = .seconds(3)
  /// How long to wait for workers that have the newest training state, before an older one is used.
  public var statePatience: Duration = .seconds(30)
  /// Timeout of the first step. Later timeouts are estimated from earlier steps.
  public var firstStepPatience = TimingSettings().firstStep
  /// No step times out earlier than this.
  public var stepPatienceMin: Duration = .seconds(5)
  /// How long a worker may take to upload its part of a checkpoint, or the student.
  public var uploadPatience: Duration = .seconds(180)
  /// A member that computes this many times slower than the others may be excluded from training.
  public var slowFactor = 4.0

  public init() {}
}

/// Limits, and what happens when each is reached.
public struct Limits: Hashable, Codable, Sendable {
  /// Jobs that one worker may hold, even if it is willing to hold more.
  public var heldJobsMax: Int = 16
  /// Jobs of a phase that are created in advance, so that a phase with millions of jobs does not
  /// fill the memory. The limit rises with the number of workers.
  public var askedAheadMax: Int = 4096
  /// A job that failed on this many workers (by name) is quarantined.
  public var failedWorkersMax: Int = 3
  /// A job that failed this often, on any workers, is quarantined.
  public var failuresMax: Int = 6
  /// After this many workers were lost while they held a job, it is given only to workers that hold
  /// no other job.
  public var lostWithMax: Int = 2
  /// A job is quarantined after this many workers were lost while holding only that job, because it
  /// crashes them.
  public var lostAloneMax: Int = 3
  /// A job that was handed out this often without a result is quarantined.
  public var attemptsMax: Int = 64

  public init() {}
}

/// Models and data of a run, read and stored by the process.
public struct RunInput: Hashable, Codable, Sendable {
  public var teacher: Digest
  /// The student before projector pretraining.
  public var student: Digest
  /// Whether there are captions or an `encoderTeacher`; otherwise pretraining is skipped.
  public var hasPretraining: Bool
  public var evaluationSets: [EvaluationQuestions]
  /// The validation set, taken from the user's own instructions; nil if there is none.
  public var validation: Int?
  /// Images that no instruction uses yet, available for new instructions.
  public var freshImages: [Digest]?
  /// Judge and augmentor, if they are not the teacher.
  public var judge: Digest?
  public var augmentor: Digest?
  /// The model whose image tokens the student learns in pretraining, instead of captions.
  public var encoderTeacher: Digest?
  /// Models that are served by endpoints.
  public var served: [Digest] = []
  /// The first instructions that the teacher has to generate; nil once the run has instructions.
  public var bootstrap: BootstrapPlan?
  /// Nil if the run has no limit on requests.
  public var requestPlan: RequestPlan?

  /// Whether the numbers are in a valid range; a journal is untrusted input.
  public var isSound: Bool {
    BootstrapPlan.perImageRange.contains(bootstrap?.perImage ?? 1)
      && (0...1 << 32).contains(requestPlan?.perIteration ?? 0)
  }

  /// The model that has this role for the whole run; nil for the student.
  func fixedModel(_ role: ModelRole) -> Digest? {
    switch role {
    case .teacher: teacher
    case .judge: judge ?? teacher
    case .augmentor: augmentor ?? teacher
    case .student: nil
    }
  }

  public init(
    teacher: Digest, student: Digest, hasPretraining: Bool, evaluationSets: [EvaluationQuestions]
  ) {
    self.teacher = teacher
    self.student = student
    self.hasPretraining = hasPretraining
    self.evaluationSets = evaluationSets
  }
}

/// An evaluation set: questions with known answers, formatted as prompts.
public struct EvaluationQuestions: Hashable, Codable, Sendable {
  public var name: String
  public var items: [EvaluationQuestion]
  /// The same questions as the teacher is asked them; nil if its wording is the student's.
  public var teacherItems: [EvaluationQuestion]?
  public var sampling: RoleSampling
  public init(name: String, items: [EvaluationQuestion], sampling: RoleSampling) {
    self.name = name
    self.items = items
    self.sampling = sampling
  }
}

public struct EvaluationQuestion: Hashable, Codable, Sendable {
  public var messages: [Message<Digest>]
  /// Prefilled at the start of the answer.
  public var answerPrefix: String?
  /// The answer is the most likely of these; nil: free-form generation.
  public var choices: [String]?

  public var images: [Digest] { messages.flatMap(\.images) }
  /// As `Instruction.text`.
  public var text: String { messages.question }

  /// The question with an instruction's prompt.
  public init(_ instruction: Instruction) { messages = instruction.messages }

  public init(images: [Digest], text: String, answerPrefix: String? = nil) {
    (messages, self.answerPrefix) = ([.user(text, images: images)], answerPrefix)
  }
}
