import ComdClients
import ComdMessages
import ComdSharedRules
import ComdTaskRules

/// A kind of run. A setting names those that have it, and those in which it can have an effect.
struct Scope: Sendable {
  /// Completes "only for", as in "a run with --prompt".
  let runs: SettingsMessage
  /// Whether the kind of student decides. A config file's key is then only skipped, with a warning,
  /// if a flag has replaced the file's student.
  var dependsOnStudent = false
  let contains: @Sendable (RunSettings) -> Bool

  static let task = Scope(runs: "a run with \(key: "task.prompt")") { $0.task != nil }
  static let instructions = Scope(runs: "a run without \(key: "task.prompt")") { $0.task == nil }

  static let classifier = Scope(runs: "a classifier as the student", dependsOnStudent: true) {
    $0.classifier != nil
  }
  static let fineTuning = Scope(
    runs: "a vision-language student (a classifier is not fine-tuned)", dependsOnStudent: true
  ) { $0.classifier == nil }
  static let lora = Scope(runs: "a run with \(key: "finetune.lora")", dependsOnStudent: true) {
    $0.finetune.adapters != nil
  }

  /// Also a classifier, whose encoder runs on the workers.
  static func local(_ role: ModelRole) -> Scope {
    Scope(runs: "a local model") { $0.model(of: role) != nil && $0.endpoints[role] == nil }
  }

  static func endpoint(_ role: ModelRole) -> Scope {
    let article = role == .augmentor ? "an" : "a"
    return Scope(runs: "\(article) \(role.rawValue) that is named by a URL") {
      $0.endpoints[role]?.isHuman == false
    }
  }

  static let modelAsTeacher = Scope(runs: "a model as the teacher") { !$0.hasHumanTeacher }
}

// MARK: - Where a setting can have an effect

// These are decided after all settings have their values. They must hold for every run in which the
// setting might matter, whatever its data turns out to be.

extension Scope {
  static let pretraining = Scope(
    runs:
      "projector pretraining, which needs \(key: "data.captions") or \(key: "data.conversations")"
  ) { $0.hasPretraining }
  static let captions = Scope(runs: "a run with \(key: "data.captions")") {
    $0.data.captions != nil
  }
  static let records = Scope(runs: "a run that reads instructions, labels or captions") {
    $0.task?.labels.isEmpty != true || $0.hasPretraining
  }
  static let ownInstructions = Scope(runs: "a run with \(key: "data.instructions")") {
    $0.instructionsToGenerate == nil
  }
  static let choicesOfModel = Scope(runs: "a model that answers with \(key: "task.choices")") {
    $0.task?.definition.choices != nil && !$0.hasHumanTeacher
  }

  static let training = Scope(runs: "a run with \(key: "method.iterations") of 1 or more") {
    $0.method.iterations > 0
  }
  static let severalIterations = Scope(runs: "a run with \(key: "method.iterations") of 2 or more")
  {
    $0.method.iterations > 1
  }
  /// One iteration is a random sample, and asking for one keeps the default from choosing more.
  static let selection = Scope(runs: severalIterations.runs) {
    $0.method.iterations > 1 || $0.method.selection == .random
  }
  /// Under a request limit, a single iteration is assessed only by a judge that was asked for.
  static let assessment = Scope(
    runs: """
      a run that measures difficulty, with \(key: "method.iterations") of 2 or more, \
      \(key: "models.judge") or no request limit
      """
  ) {
    let method = $0.method
    return method.iterations > 1 || method.judgesShortAnswers || method.maxTeacherRequests == nil
  }
  static let judge = Scope(runs: "a run whose \(key: "method.scores") is not agreement") {
    $0.method.scores != .agreement
  }
  /// Under a request limit, the augmentor may also complete the first pool.
  static let augmentor = Scope(
    runs: "a run with \(key: "method.iterations") of 2 or more, or a request limit"
  ) { $0.method.iterations > 1 || $0.method.maxTeacherRequests != nil }

  static let torchEngine = Scope(runs: "a run that uses the PyTorch engine") { $0.device.usesTorch }
  static let builtInTrainer = Scope(runs: "a run without \(key: "engine.train")") {
    $0.engine?.train == nil
  }
  static let trainingSteps = Scope(runs: "a vision-language student that comd trains itself") {
    $0.classifier == nil && ($0.engine?.train == nil || $0.hasPretraining)
  }
  static let localVLM = Scope(runs: "a run with a local vision-language model") {
    !$0.localRoles.isEmpty
  }
  static let nativeEngine = Scope(runs: "a run that uses the native engine") {
    !$0.isExternal(.student)
  }

  /// The external programs load a model in their own way.
  static func notExternal(_ role: ModelRole) -> Scope {
    Scope(runs: "a model that is not left to the commands under `engine`") {
      $0.endpoints[role] != nil || $0.device.usesTorch || !$0.isExternal(role)
    }
  }
}
