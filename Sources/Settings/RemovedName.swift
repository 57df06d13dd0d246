/// A flag, key or command of an earlier version. Using it is an error that names its replacement.
package struct RemovedName: Sendable {
  package enum Kind: Hashable, Sendable {
    /// A key or a whole section of a config file.
    case key(String)
    /// The name without dashes, and the commands that had it, such as `data check`.
    case flag(String, of: [String])
    case command(String)
  }

  package let kind: Kind
  package let advice: String

  private init(_ kind: Kind, _ advice: String) {
    self.kind = kind
    self.advice = advice
  }

  private static func keys(_ keys: String..., advice: String) -> [RemovedName] {
    keys.map { RemovedName(.key($0), advice) }
  }

  private static let frozenEncoder =
    "a classifier's encoder is frozen. For more accuracy, name another encoder or a "
    + "vision-language model with --student"

  package static let all: [RemovedName] = Array(
    [
      // After 3.0.
      [RemovedName(.flag("finetune-encoder", of: ["run", "label"]), frozenEncoder)],
      [
        RemovedName(
          .flag("trial", of: ["data check"]),
          "omit it. The check runs no timed trial; `comd run --preview` measures the teacher"
        )
      ],
      keys("finetune.augmentation", advice: frozenEncoder),
      keys("task.max_teacher_requests", advice: "set method.max_teacher_requests instead"),
      keys("task.resolution", advice: "set models.student.resolution instead"),
      keys("task.teacher_resolution", advice: "set models.teacher.resolution instead"),
      keys("task.agreement", advice: "remove it, and pass --agreement to `comd label`"),
      keys(
        "method.train_on", "method.samples", "method.images",
        advice: "method.preset decides this: set it to paper, or leave the default"),
      keys(
        "method.sources",
        advice: "the augmentor's sources are mostly difficult instructions. For the paper's rule, "
          + "set method.preset to paper"),
      keys(
        "method.instructions_per_request",
        advice: "set method.answers_per_request, or leave it to method.preset"),
      keys(
        "method.judged_answers",
        advice: "set method.scores or models.judge, and the judge reads short answers too"),
      keys("method.max_turns", advice: "remove it: comd limits the turns of a sample itself"),
      keys(
        "method.max_rouge_l",
        advice:
          "remove it: the threshold is the paper's 0.7, and method.duplicates chooses the rule"),
      keys(
        "method.max_instruction_chars",
        advice: "remove it: a new instruction may have 500 characters, or twice those of its source"
      ),

      // After 2.0.
      keys("coordinator.journal", advice: "remove it: comd no longer records a journal"),
      keys(
        "pretrain.encoder_teacher", "pretrain.max_images",
        advice: "remove it, and use a student that was not shrunk. To limit it to one tile, use "
          + "`comd model convert --image-side`"),
    ].joined())

  /// The advice for a key that was removed, alone or with its section; nil for any other key.
  static func advice(forKey key: String) -> String? {
    all.first { removed in
      guard case .key(let name) = removed.kind else { return false }
      return (key + ".").hasPrefix(name + ".")
    }?.advice
  }

  /// The error for a command line that uses a removed command or flag; nil if it uses none.
  package static func problem(inArguments arguments: [String]) -> String? {
    func invokes(_ command: String) -> Bool {
      arguments.starts(with: command.split(separator: " ").map(String.init))
    }
    for removed in all {
      switch removed.kind {
      case .command(let name) where invokes(name):
        return "`comd \(name)` was removed: \(removed.advice)"
      case .flag(let name, let commands) where commands.contains(where: invokes):
        let isUsed = arguments.contains { $0.prefix { $0 != "=" } == "--" + name }
        if isUsed { return "--\(name) was removed: \(removed.advice)" }
      case .key, .command, .flag: continue
      }
    }
    return nil
  }
}
