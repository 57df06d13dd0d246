import ChatTemplates
/// The names that comd 1.0 used. Every 1.x accepts them; help and documentation show only the
/// present ones.
public enum Aliases {
  /// Keys of `cluster.yaml`, by section: old name to present name. The empty name stands for the
  /// top level.
  static let keys: [String: [String: String]] = [
    "": ["tokens_max": "max_new_tokens", "tune": "finetune"],
    "models.*": [
      "conversation": "chat_template", "key": "api_key", "options": "extra_body",
      "requests_max": "max_concurrency",
    ],
    "data": [
      "held_out": "validation_size", "picture_roots": "image_roots",
      "questions_each": "instructions_per_image", "bad_records": "max_invalid_fraction",
      "instructions_limit": "max_instructions", "captions_limit": "max_captions",
    ],
    "method": [
      "new_questions": "min_new_instructions", "rouge_l_max": "max_rouge_l", "taught": "train_on",
      "pictures": "images", "turns_max": "max_turns",
      "instruction_characters_max": "max_instruction_chars",
    ],
    "pretrain": training, "finetune": training,
    "finetune.lora": ["rank": "r", "alpha": "lora_alpha", "targets": "target_modules"],
  ]

  private static let training = [
    "batch": "batch_size", "epochs": "num_train_epochs", "clip_norm": "max_grad_norm",
    "epsilon": "adam_epsilon", "checkpoint_every": "save_steps",
  ]

  /// Values of `cluster.yaml`, by their key's path.
  static let values = ["method.samples": ["questions": "single-turn", "dialogues": "multi-turn"]]

  /// Commands: old words and present words.
  static let commands: KeyValuePairs = [
    "convert": "model convert", "model export": "model convert", "model generate": "generate",
    "simulate": "replay",
  ]

  /// Flags, by command. A flag whose present name is empty has become a positional argument.
  static let flags: [String: [String: String]] = [
    "run": ["--teacher-key": "--teacher-api-key", "--questions-each": "--instructions-per-image"],
    "generate": generation, "eval": generation,
    "serve": ["--conversation": "--chat-template", "--name": "--served-model-name"],
    "model info": [
      "--batch": "--batch-size", "--context": "--max-model-len", "--rows": "--train-tokens",
      "--rank": "--lora-rank",
    ],
    "replay": ["--replay": ""],
  ]

  private static let generation = [
    "--conversation": "--chat-template", "--max-tokens": "--max-new-tokens",
  ]

  /// A run pins its settings under the names of their fields and enum cases. Those that have been
  /// renamed since 1.0 are pinned under the old name: present name to old name.
  public static let pinned = [
    "chatTemplate": "conversation", "usesOwnTemplate": "usesOwnConversation",
    "validationSize": "heldOut", "minNewInstructions": "newQuestions", "maxGradNorm": "clipNorm",
    "singleTurn": "questions", "multiTurn": "dialogues",
  ]

  /// The present name of a key in the section with this dotted path.
  static func key(_ key: String, in section: String) -> String {
    let isModel = section.hasPrefix("models.") && section.count { $0 == "." } == 1
    return keys[isModel ? "models.*" : section]?[key] ?? key
  }

  /// A dotted path of keys with the present names, such as `method.train_on` for `method.taught`.
  public static func path(_ path: String) -> String {
    path.split(separator: ".").reduce("") { section, name in
      (section.isEmpty ? "" : section + ".") + key(String(name), in: section)
    }
  }

  /// The arguments of `comd` with old commands and flags replaced by the present ones.
  public static func resolve(_ arguments: [String]) -> [String] {
    if arguments.first == "help" { return ["help"] + resolve(Array(arguments.dropFirst())) }
    func words(_ command: String) -> [String] { command.split(separator: " ").map(String.init) }
    var arguments = arguments
    if let (old, new) = commands.first(where: { arguments.starts(with: words($0.key)) }) {
      arguments.replaceSubrange(..<words(old).count, with: words(new))
    }
    let renamed = flags.first { arguments.starts(with: words($0.key)) }?.value ?? [:]
    let end = arguments.firstIndex(of: "--") ?? arguments.count
    return arguments[..<end].compactMap { argument in
      let flag = String(argument.prefix { $0 != "=" })
      guard let new = renamed[flag] else { return argument }
      let value = argument.dropFirst(flag.count)
      if new.isEmpty { return value.isEmpty ? nil : String(value.dropFirst()) }
      return new + value
    } + arguments[end...]
  }
}
