import ComdDomain

/// The runs that have a setting. A value that would have no effect is refused.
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
