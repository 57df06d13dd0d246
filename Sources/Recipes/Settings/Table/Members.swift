import ComdBasics
import ComdChat
import ComdClients
import ComdMessages
import ComdSharedRules
import ComdTaskRules

// The places of settings whose value is not simply one member of `RunSettings`.

extension RunSettings {
  /// The initial values of all members.
  static let blank = RunSettings(
    models: ModelsSettings(teacher: .teacher(path: ""), student: .student(path: "")),
    data: DataSettings(instructions: "", images: ""))

  // A key path cannot write through an optional. These have initial values in place of nil.

  var taskSettings: TaskSettings {
    get { task ?? TaskSettings(ImageTask(prompt: "", answer: .text)) }
    set { task = newValue }
  }

  var engineSettings: EngineSettings {
    get { engine ?? EngineSettings() }
    set { engine = newValue }
  }

  var adapters: LoRAConfig {
    get { finetune.adapters ?? LoRAConfig() }
    set { finetune.adapters = newValue }
  }

  subscript(endpointOf role: ModelRole) -> EndpointSettings {
    get { endpoints[role] ?? EndpointSettings(url: "", model: "") }
    set { endpoints[role] = newValue }
  }

  subscript(modelOf role: ModelRole) -> ModelSettings {
    get { model(of: role) ?? .teacher(path: "") }
    set {
      switch role {
      case .teacher: models.teacher = newValue
      case .student: models.student = newValue
      case .judge: judge = newValue
      case .augmentor: augmentor = newValue
      }
    }
  }

  subscript(training stage: TrainingKeys.Stage) -> TrainingArguments {
    get { stage == .pretrain ? pretrain : finetune }
    set { if stage == .pretrain { pretrain = newValue } else { finetune = newValue } }
  }
}

extension Member<[String]> {
  static let choices = Self(
    get: { $0.task?.definition.choices?.names },
    set: { $0.task?.definition.answer = .choice(try Choices($1)) })
}

extension Member<String> {
  static let schema = Self(
    get: { $0.task?.schemaFile },
    set: { settings, file in
      settings.task?.schemaFile = file
      settings.task?.definition.answer = try ImageTask.AnswerType(schemaFile: file)
    })

  static let prompts = Self(
    get: { $0.prompts },
    set: { settings, folder in
      settings.prompts = folder
      // The built-in prompt for lists must not take the place of the user's own augmentor.txt.
      settings.method.hasListPrompt = !settings.hasOnlySingleAugmentorPrompt
    })

  /// The value is a Hub model ID, or an absolute path.
  static func path(of role: ModelRole) -> Self {
    Self(
      get: { $0[modelOf: role].hubName?.description ?? $0[modelOf: role].path },
      set: { settings, name in
        settings[modelOf: role].path = name
        settings[modelOf: role].hubName = HubName(name) { _ in false }
      })
  }
}

extension Member<ChatTemplate?> {
  /// Nil stands for the model's own template.
  static func chatTemplate(of role: ModelRole) -> Self {
    Self(
      get: { .some($0[modelOf: role].usesOwnTemplate ? nil : $0[modelOf: role].chatTemplate) },
      set: { settings, template in
        guard let template else { return }
        settings[modelOf: role].chatTemplate = template
        settings[modelOf: role].usesOwnTemplate = false
      })
  }
}

extension Member<Precision?> {
  /// Nil stands for `auto`.
  static func precision(of role: ModelRole) -> Self {
    Self(
      get: { .some($0[modelOf: role].usesDefaultPrecision ? nil : $0[modelOf: role].precision) },
      set: { settings, precision in
        guard let precision else { return }
        settings[modelOf: role].precision = precision
        settings[modelOf: role].usesDefaultPrecision = false
      })
  }
}

extension Member<TaskSettings.Resolution> {
  /// For any role but the student.
  static func resolution(of role: ModelRole) -> Self {
    Self(
      get: { $0.model(of: role)?.resolution },
      set: { settings, resolution in
        settings[modelOf: role].resolution = resolution
        let side = resolution.teacherSide(for: settings.task?.definition)
        settings.endpoints[role]?.imageSide = side
      })
  }
}

extension Member<Int> {
  static let requestLimit = Self(
    get: { $0.method.maxTeacherRequests ?? RunSettings.noRequestLimit },
    set: { $0.method.maxTeacherRequests = $1 == RunSettings.noRequestLimit ? nil : $1 })

  static let answerTokens = Self(
    get: { $0.maxTokens.answer },
    set: { settings, tokens in
      settings.maxTokens.answer = tokens
      settings.task?.definition.maxTokens = tokens
    })
}

extension Member<FilterSettings.Command> {
  static let filterCommand = Self(
    get: { settings in
      settings.filters.command.map {
        FilterSettings.Command(line: $0, folder: settings.filters.commandFolder)
      }
    },
    set: { settings, command in
      settings.filters.command = command.line
      settings.filters.commandFolder = command.folder
    })
}

extension Member<[Double]> {
  static func betas(of stage: TrainingKeys.Stage) -> Self {
    Self(
      get: { [$0[training: stage].beta1, $0[training: stage].beta2] },
      set: { settings, betas in
        settings[training: stage].beta1 = betas[0]
        settings[training: stage].beta2 = betas[1]
      })
  }
}

extension Member<Bool> {
  static let usesLoRA = Self(
    get: { $0.finetune.adapters != nil }, set: { $0.finetune.adapters = $1 ? LoRAConfig() : nil })
}

extension Member<[AdaptedLayer]> {
  static let adaptedLayers = Self(
    get: { $0.adapters.orderedTargets }, set: { $0.adapters.targets = Set($1) })
}
