import ComdBasics
import ComdClients
import ComdMessages
import ComdSharedRules
import ComdTaskRules
import Foundation

// The rules that concern more than one setting.

extension SettingsResolver {
  private var settings: RunSettings { context.settings }

  /// An invalid task has been reported, and tells nothing about its answers.
  private var hasValidTask: Bool { !log.problems.contains { $0.key.hasPrefix("task.") } }

  func checkConsistency() {
    checkData()
    checkModels()
    checkClassifier()
    checkTask()
    checkFineTuning()
    checkDevice()
    checkAddresses()
    checkTiming()
  }

  private func refuse(_ key: String, _ message: SettingsMessage) {
    note(.conflict(message), at: key)
  }

  /// Reports a missing key, unless its section has been reported as malformed.
  private func require(_ key: String, _ allowed: String) {
    let isReported = log.problems.contains { $0.key.isEmpty || (key + ".").hasPrefix($0.key + ".") }
    if !given.contains(key), !isReported { note(.missing(allowed: allowed), at: key) }
  }

  private func checkData() {
    require("data.images", "a folder of images")
    if settings.data.captions != nil, settings.data.conversations != nil {
      refuse(
        "data.conversations",
        "projector pretraining uses either captions or conversations; remove one")
    }
    // Otherwise the teacher writes the file.
    if settings.task == nil, settings.reading.instructionsPerImage == nil {
      _ = given.readers(of: "data.instructions", inputs, log).map(ValueType<String>.path.read)
    }
    if inputs == .mustExist, let folder = settings.prompts,
      FileManager.default.fileExists(atPath: folder)
    {
      do throws(SettingsError) {
        _ = try loadPrompts(folder: folder)
      } catch {
        log.problems += error.problems
      }
    }
  }

  private func checkModels() {
    for role in [ModelRole.teacher, .judge, .augmentor] where settings.model(of: role) != nil {
      let section = "models.\(role.rawValue)"
      guard let endpoint = settings.endpoints[role] else {
        let key = given.contains(section: section) ? section + ".path" : section
        require(key, "a model folder, GGUF file, Hub model ID or URL")
        continue
      }
      if endpoint.isHuman, hasValidTask, role != .teacher || settings.task?.definition.heads == nil
      {
        refuse(
          section + ".endpoint",
          """
          a person can only teach a task whose answers are classes: it needs \
          \(key: "task.prompt") with \(key: "task.choices"), or with a \(key: "task.schema") whose \
          fields are classes
          """)
      } else if role != .teacher {
        require(section + ".model", "the model's name at the endpoint")
      }
    }
    let hasPrice = settings.endpoints.values.contains { $0.price != nil }
    if settings.budget != nil, !hasPrice, log.problems.isEmpty {
      refuse("budget", "needs an endpoint with a price, such as \(key: "models.teacher.price")")
    }
  }

  private func checkClassifier() {
    guard let classifier = settings.classifier, hasValidTask else { return }
    if let conflict = settings.classifierConflict {
      return refuse("models.student.encoder", conflict)
    }
    let resolution = settings.models.student.resolution
    let sides = classifier.encoders.compactMap(\.pixels)
    if resolution.isAdjusted {
      refuse("models.student.resolution", "a classifier neither pads nor trims images")
    } else if let side = resolution.side, !classifier.isAutomatic,
      sides.contains(where: { $0 != side })
    {
      refuse("models.student.resolution", "the student's name has its resolution already; omit one")
    }
    let labels = settings.task?.definition.heads?.labels ?? []
    if let unknown = settings.task?.descriptions.keys.filter({ !labels.contains($0) }).min() {
      refuse("task.descriptions", "'\(unknown)' is not a class of the task, such as '\(labels[0])'")
    }
  }

  private func checkTask() {
    guard settings.task != nil else {
      if settings.method.maxTeacherRequests == 0 {
        refuse("method.max_teacher_requests", "0 is only for a run with \(key: "task.prompt")")
      }
      if settings.models.student.resolution.isAdjusted {
        refuse(
          "models.student.resolution",
          "padding and trimming need \(key: "task.prompt"); without it, give a number of pixels")
      }
      return
    }
    if given.contains("task.choices"), given.contains("task.schema") {
      refuse("task.schema", "a task has either \(key: "task.choices") or a schema; remove one")
    }
    if settings.method.iterations == 0 { refuse("method.iterations", "a task needs at least 1") }
  }

  private func checkFineTuning() {
    if settings.finetune.adapters != nil, settings.finetune.trained != .projectorAndLanguage {
      refuse(
        "finetune.trainable",
        "LoRA trains the projector and the adapters: set projector-and-language, or remove lora")
    }
    let precision = settings.models.student.precision
    if precision.needsFrozenLanguageModel, settings.classifier == nil,
      !settings.freezesLanguageModel
    {
      let key = settings.finetune.freezesLanguageModel ? "pretrain.trainable" : "finetune.lora"
      refuse(
        "models.student.precision",
        """
        \(precision.rawValue) cannot train the language model's weights: use auto, or freeze them \
        with \(key: key)
        """)
    }
    if settings.engine?.train != nil, settings.finetune.stopsEarly {
      refuse(
        "finetune.early_stopping",
        "an external trainer does not report its validation loss; set it to false")
    }
  }

  /// Refuses what the PyTorch engine would have to ignore.
  private func checkDevice() {
    guard settings.device.usesTorch else { return }
    let engine = "the PyTorch engine"
    if settings.engine != nil {
      refuse("device", "the commands under `engine` take the place of \(engine); remove one")
    }
    for role in settings.localRoles {
      let section = "models.\(role.rawValue)"
      guard let model = settings.model(of: role) else { continue }
      if ![.f32, .bf16].contains(model.precision) {
        refuse(section + ".precision", "\(engine) has f32 and bf16")
      }
      if !model.usesOwnTemplate {
        refuse(section + ".chat_template", "\(engine) uses the model's own template; remove this")
      }
      if model.resolution.isAdjusted {
        refuse(section + ".resolution", "\(engine) neither pads nor trims images")
      }
      if let side = model.resolution.side, side > Device.torchImageSideMax {
        refuse(section + ".resolution", "\(engine) takes up to \(Device.torchImageSideMax) pixels")
      }
    }
    guard settings.classifier == nil else { return }
    if settings.finetune.adapters == nil {
      refuse(
        "finetune.lora",
        "\(engine) trains only with LoRA: set this to true, or use \(key: "engine.train")")
    }
    if settings.hasPretraining, settings.pretrain.trained != .projector {
      refuse("pretrain.trainable", "\(engine) pretrains only the projector")
    }
  }

  private func checkAddresses() {
    func requireDistinct(_ address: Endpoint, _ key: String, from other: Endpoint, _ name: String) {
      let takesAnyPort = address.port == 0
      if takesAnyPort || address.port != other.port { return }
      refuse(key, "port \(address.port) is also that of \(name); each needs its own")
    }
    let addresses = settings.coordinator
    requireDistinct(addresses.bulk, "coordinator.bulk", from: addresses.control, "control")
    if let dashboard = addresses.dashboard {
      requireDistinct(dashboard, "coordinator.dashboard", from: addresses.bulk, "bulk")
      requireDistinct(dashboard, "coordinator.dashboard", from: addresses.control, "control")
    }
  }

  private func checkTiming() {
    func require(_ time: Duration, _ key: String, atLeast minimum: Duration, _ name: String) {
      guard time < minimum else { return }
      refuse(key, "\(time.written) is less than \(name), \(minimum.written); increase it")
    }
    let timing = settings.timing
    let twoHeartbeats = timing.heartbeatEvery * 2
    require(timing.suspectAfter, "timing.suspect_after", atLeast: twoHeartbeats, "two heartbeats")
    require(timing.goneAfter, "timing.gone_after", atLeast: timing.suspectAfter, "suspect_after")
    require(timing.leaseDuration, "timing.lease", atLeast: twoHeartbeats, "two heartbeats")
  }
}
