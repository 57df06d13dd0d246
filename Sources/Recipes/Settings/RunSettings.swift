public import ComdChat
public import ComdClients
public import ComdData
public import ComdMessages
public import ComdSharedRules
import Foundation

/// The settings of a run, validated, with defaults filled in and paths resolved.
///
/// `SettingsTable` declares their keys, flags and defaults, and `SettingsResolver` fills them in.
public struct RunSettings: Hashable, Sendable {
  /// The run's name: letters, digits, `.`, `_` and `-`.
  public var run: String
  public var coordinator = CoordinatorSettings()
  public var models: ModelsSettings
  /// If set, the student is a classifier, and `models.student` has only its precision and
  /// its resolution.
  public var classifier: ClassifierSettings?
  /// Set when the models are resolved: the precision in which the student answers, which may be too
  /// low to train in. Nil for the precision of `models.student`.
  public var answeringPrecision: Precision?
  /// Judge and augmentor, if they are not the teacher.
  public var judge: ModelSettings?
  public var augmentor: ModelSettings?
  /// The OpenAI-compatible endpoints of remote models, by role.
  public var endpoints: [ModelRole: EndpointSettings] = [:]
  /// The run stops when the API cost reaches this amount; nil means no limit.
  public var budget: Double?
  /// Where the workers run vision-language models.
  public var device = Device.cpu
  /// External commands for inference and training; nil uses the native engine.
  public var engine: EngineSettings?
  public var data: DataSettings
  /// If set, the pool is one instruction for each image, and `data.instructions` is empty.
  public var task: TaskSettings?
  public var reading = ReadingSettings()
  public var method: Method
  public var turns = TurnHandling.context
  public var answers = AnswerSource.teacher
  public var filters = FilterSettings()
  public var maxTokens = TokenLimits()
  /// Pretraining; trains the projector unless `trainable` says otherwise.
  public var pretrain: TrainingArguments
  /// The fine-tuning in every iteration.
  public var finetune: TrainingArguments
  /// See `fineTuning(samples:)`; nil if the batch of `finetune` does not grow.
  public var maxBatchSize: Int?
  public var minSteps = MinSteps()
  /// A folder whose files override the built-in prompts; `loadPrompts` reads it.
  public var prompts: String?
  public var timing = Timing()
  public var evaluate: [EvaluationSettings] = []
  /// The values of the settings that have no member, by key.
  var values: [String: AnyValue] = [:]

  /// Settings with the given models and data, before any default of `SettingsTable` is applied.
  public init(
    run: String = "comd", models: ModelsSettings, data: DataSettings, method: Method = Method()
  ) {
    self.run = run
    self.models = models
    self.data = data
    self.method = method
    // Each training run derives its own seed from that of the method.
    pretrain = TrainingArguments(learningRate: 2e-3, trained: .projector, seed: 1)
    finetune = TrainingArguments(learningRate: 2e-5, trained: .projectorAndLanguage, seed: 1)
  }

  /// The model configured for a role; nil if the teacher fills the role.
  public func model(of role: ModelRole) -> ModelSettings? {
    switch role {
    case .teacher: models.teacher
    case .student: models.student
    case .judge: judge
    case .augmentor: augmentor
    }
  }

  /// The path of a role's model, or its name and endpoint.
  public func name(of role: ModelRole) -> String {
    if let endpoint = endpoints[role] {
      return endpoint.isHuman ? endpoint.model : "\(endpoint.model) at \(endpoint.shownURL)"
    }
    if role == .student, let classifier { return "a classifier of \(classifier)" }
    return model(of: role)?.path ?? name(of: .teacher)
  }

  /// How the model of each role is prompted. An external engine applies the chat templates itself.
  public var roles: Roles {
    Roles { role in
      let model = model(of: role) ?? models.teacher
      let limit =
        switch role {
        case .teacher, .student: maxTokens.answer
        case .judge: maxTokens.judge
        case .augmentor: maxTokens.instruction
        }
      // A task builds its own requests to the student, and uses these only for benchmarks.
      let answering = role == .student && task == nil ? answeringPrecision : nil
      var settings = RoleSettings(
        engine?.serve == nil ? model.chatTemplate : .messages, answering ?? model.precision,
        sampling: RoleSampling(temperature: method.temperature, maxTokens: limit))
      let isEndpoint = endpoints[self.model(of: role) == nil ? .teacher : role] != nil
      // A model that reasons before its answers does so before every reply. A local model gets
      // that room only if the user has raised the limit, because a small one would ramble.
      if role != .student, isEndpoint || maxTokens.answer > TokenLimits().answer {
        settings.reasoningTokens = maxTokens.answer
      }
      settings.usesStructuredOutput = isEndpoint && method.preset != .smallTeacher
      return settings
    }
  }

  /// `finetune`, with the batch and the epochs for this many samples.
  public func fineTuning(samples: Int) -> TrainingArguments {
    finetune.grown(upTo: maxBatchSize, samples: samples)
      .extended(to: minSteps.finetune, samples: samples)
  }

  /// Whether the student is trained before the first iteration.
  public var hasPretraining: Bool { data.hasTextForPretraining }

  /// Whether no stage trains the weights of the student's language model.
  public var freezesLanguageModel: Bool {
    finetune.freezesLanguageModel && (!hasPretraining || pretrain.freezesLanguageModel)
  }
}

public struct ModelsSettings: Hashable, Sendable {
  /// Also the default judge and augmentor. Has no path if it is served by an endpoint.
  public var teacher: ModelSettings
  public var student: ModelSettings
  public init(teacher: ModelSettings, student: ModelSettings) {
    self.teacher = teacher
    self.student = student
  }
}

public struct ModelSettings: Hashable, Sendable {
  public struct BaseModel: Hashable, Sendable {
    public var name: String
    public var revision: String?

    public init(name: String, revision: String?) {
      self.name = name
      self.revision = revision
    }
  }

  /// A Hugging Face folder or a GGUF file.
  public var path: String
  /// The chat template that the model was trained with or, for a student, is fine-tuned with.
  public var chatTemplate: ChatTemplate
  /// No template is configured, so `chatTemplate` is replaced by the model's own, if it has one.
  public var usesOwnTemplate = true
  /// Set for a model on the Hugging Face Hub: `path` is replaced by its cache folder.
  public var hubName: HubName?
  /// Set for a student of the PyTorch engine: the model that its adapter names. That is a Hub model
  /// ID with its commit, or an absolute path.
  public var baseModel: BaseModel?
  public var precision = Precision.f32
  /// No precision is configured, so `precision` is replaced by the one that the run chooses.
  public var usesDefaultPrecision = true
  /// The longer side to which its images are limited.
  public var resolution = TaskSettings.Resolution.original

  /// The value of `precision` that asks for the default.
  public static let defaultPrecisionName = "auto"

  /// A model at an endpoint, which applies its chat template itself.
  public static let endpoint = ModelSettings(path: "", chatTemplate: .messages)

  /// A teacher without its own chat template uses LLaVA's.
  public static func teacher(path: String) -> ModelSettings {
    ModelSettings(path: path, chatTemplate: .vicunaV1)
  }

  /// A student without its own chat template uses the paper's: `<STOP>` after each instruction and
  /// answer.
  /// - Source: Li et al. 2023, eq. 3 and figure 3.
  public static func student(path: String) -> ModelSettings {
    ModelSettings(path: path, chatTemplate: .vicunaV1Stop)
  }
}

extension RunSettings {
  /// The roles that have a model folder or a GGUF file of their own.
  public var localRoles: [ModelRole] {
    ModelRole.allCases.filter { role in
      let isClassifier = role == .student && classifier != nil
      return endpoints[role] == nil && model(of: role) != nil && !isClassifier
    }
  }

  /// The number of instructions per image that the teacher has to generate; nil if the
  /// instructions file exists.
  public var instructionsToGenerate: Int? {
    FileManager.default.fileExists(atPath: data.instructions) ? nil : reading.instructionsPerImage
  }

  /// Updates the models of `localRoles`.
  public mutating func updateLocalModels(_ update: (inout ModelSettings, ModelRole) throws -> Void)
    rethrows
  {
    for role in localRoles {
      guard var model = model(of: role) else { continue }
      try update(&model, role)
      self[modelOf: role] = model
    }
  }
}

public struct DataSettings: Hashable, Sendable {
  /// A file of prompts, with or without reference answers; see `InstructionFile`.
  public var instructions: String
  /// The folder with the images that instructions and captions refer to.
  public var images: String
  /// Image-caption pairs for projector pretraining.
  public var captions: String?
  /// Conversations in LLaVA's format, used unchanged for pretraining instead of captions.
  public var conversations: String?
  /// The maximum number of instructions or caption pairs, sampled with the seed; nil uses all.
  public var instructionsLimit: Int?
  public var captionsLimit: Int?
  /// The size of the validation set; nil chooses it from the size of the dataset.
  public var validationSize: Int?
  public init(instructions: String, images: String) {
    self.instructions = instructions
    self.images = images
  }

  /// A smaller validation set says little about single skills.
  public static let usefulValidationSize = 200

  /// The validation set size for a dataset of `questions` instructions. The default is a fifth, up
  /// to 200, or a twentieth of a large dataset, up to 500. Fewer than 50 are all trained on.
  public func validationSize(of questions: Int) -> Int {
    if let validationSize { return validationSize }
    if questions < 50 { return 0 }
    return max(min(questions / 5, Self.usefulValidationSize), min(questions / 20, 500))
  }

  /// Without captions or conversations, projector pretraining is skipped.
  public var hasTextForPretraining: Bool { captions != nil || conversations != nil }
}

/// How the files under `data` are read.
public struct ReadingSettings: Hashable, Sendable {
  /// The maximum fraction of a file's records that may be invalid, and of a phase's jobs that may
  /// fail; up to 10 are always allowed.
  public var badRecords = 0.01
  /// The encoding of files that are neither UTF-8 nor UTF-16.
  public var encoding = TextEncoding.utf8
  /// Additional folders from which images with absolute paths may be read.
  public var imageRoots: [String] = []
  /// How many instructions the teacher generates per image if there are none yet.
  public var instructionsPerImage: Int?
  public var imageOptions = ImageOptions()
  public init() {}
}

/// The maximum number of new tokens in a reply, by role.
public struct TokenLimits: Hashable, Sendable {
  public var answer = 512
  public var judge = 256
  public var instruction = 128
  public init() {}
}

/// A set of labeled questions, evaluated after pretraining and after every iteration.
public struct EvaluationSettings: Hashable, Sendable {
  public var name: EvaluationFormat
  public var path: String
  /// Evaluates only the first `limit` items; nil uses all.
  public var limit: Int?
  /// 0 is greedy. The paper uses 0.5 for ScienceQA and 0.1 for SEED-Bench; other sets use 0.
  public var temperature: Double

  public init(name: EvaluationFormat, path: String, limit: Int? = nil) {
    self.name = name
    self.path = path
    self.limit = limit
    temperature =
      switch name {
      case .scienceQA: 0.5
      case .seedBench: 0.1
      case .llavaTest, .shapes, .exactMatch, .table, .captions: 0
      }
  }
}
