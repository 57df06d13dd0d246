public import Distillation
public import Domain

/// All settings that a run's decisions depend on; the same after a restart.
public struct RunSettings: Hashable, Codable, Sendable {
  /// The run's name, which is sent to workers.
  public var run: String
  public var method: Method
  public var prompts: PromptSet
  public var roles: Roles
  /// The arguments of projector pretraining. `seed` is replaced by `Seeds.training`, as in
  /// `finetune`.
  public var pretrain: TrainingArguments
  /// The arguments of fine-tuning, in every iteration.
  public var finetune: TrainingArguments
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
  /// The fewest steps of each training run; see `TrainingArguments.extended`.
  public var minPretrainSteps: Int?
  public var minFinetuneSteps: Int?
  /// This many jobs of a phase may always be quarantined, however small the phase is.
  static let badRecordsMin = 10

  public init(
    run: String, method: Method = Method(), prompts: PromptSet, roles: Roles,
    pretrain: TrainingArguments, finetune: TrainingArguments, kernelSet: String? = nil,
    reuse: Bool = true,
    timing: Timing = Timing(), limits: Limits = Limits()
  ) {
    self.run = run
    self.method = method
    self.prompts = prompts
    self.roles = roles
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
    [pretrain, finetune].allSatisfy(\.isSound) && timing.isSound && limits.isSound
      && ModelRole.allCases.allSatisfy { ClosedRange.tokens.contains(roles[$0].sampling.maxTokens) }
      && ClosedRange.iterations.contains(method.iterations)
      && [method.judgeAttempts, method.turnsMax].allSatisfy(ClosedRange.attempts.contains)
      && ClosedRange.counts.contains(method.instructionCharactersMax)
      && Method.candidatesPerAnswerRange.contains(method.candidatesPerAnswer ?? 1)
  }
}

extension TrainingArguments {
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
