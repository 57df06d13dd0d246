import ComdBasics

/// The `adapter_config.json` of a LoRA adapter in PEFT's format.
///
/// The adapter's tensors say which layers are adapted and at which rank, so `target_modules` and
/// the keys that refine it are not evaluated.
/// - Source: peft, `LoraConfig`.
public struct AdapterConfig: Sendable {
  public static let fileName = "adapter_config.json"
  public static let weightsName = "adapter_model.safetensors"

  /// The base model: a path or a Hugging Face Hub ID. Nil if the file names none.
  public let base: String?
  /// The branch, tag or commit of a base model on the Hub.
  public let revision: String?
  let folder: String
  /// The rank of every layer; nil if `rank_pattern` gives layers their own.
  let rank: Int?
  let usesDoRA: Bool
  private let usesRSLoRA: Bool
  private let alpha: Double
  /// By the end of a module's name, or by `^` and its whole name. The first match applies.
  private var alphas: [String: (order: Int, alpha: Double)] = [:]

  static let ranks = 1...4_096
  private static let alphaRange = -1e6...1e6

  /// Keys that are read here, or that have no effect on a trained adapter.
  private static let supportedKeys: Set<String> = [
    "alpha_pattern", "auto_mapping", "base_model_name_or_path", "bias", "corda_config",
    "eva_config", "exclude_modules", "fan_in_fan_out", "inference_mode", "init_lora_weights",
    "layers_pattern", "layers_to_transform", "loftq_config", "lora_alpha", "lora_dropout",
    "megatron_core", "modules_to_save", "peft_type", "peft_version", "qalora_group_size", "r",
    "rank_pattern", "revision", "runtime_config", "target_modules", "task_type", "use_dora",
    "use_rslora",
  ]

  /// Reads a folder's `adapter_config.json`, and returns nil if it has none.
  /// - Throws: `FormatError` naming the method or option that is not supported.
  public static func find(in folder: String) throws(FormatError) -> AdapterConfig? {
    let path = folder + "/" + fileName
    return isThere(path) ? try AdapterConfig(ConfigObject(path: path), folder: folder) : nil
  }

  /// Checks a config that others will load with PEFT, where some options import a module by name.
  /// - Throws: `FormatError` naming the method or option that is not supported.
  public static func check(file path: String) throws(FormatError) {
    try checkOptions(ConfigObject(path: path))
  }

  private init(_ config: ConfigObject, folder: String) throws(FormatError) {
    try Self.checkOptions(config)
    self.folder = folder
    base = try config.string("base_model_name_or_path").flatMap { $0.isEmpty ? nil : $0 }
    revision = try config.string("revision")
    let rank = try config.integer("r", default: 8, in: Self.ranks)
    self.rank = config.value("rank_pattern")?.isEnabled == true ? nil : rank
    usesDoRA = try config.bool("use_dora", default: false)
    usesRSLoRA = try config.bool("use_rslora", default: false)
    alpha = try config.number("lora_alpha", default: 8, in: Self.alphaRange)
    for (order, member) in try config.objectOrEmpty("alpha_pattern").members.enumerated().reversed()
    {
      // The keys are regular expressions; those that only spell a name are supported.
      let name = member.name.replacing("\\.", with: ".")
      guard !name.utf8.contains(where: "\\$*+?()[]{}|".utf8.contains),
        let alpha = member.value.real, Self.alphaRange.contains(alpha)
      else {
        throw config.unsupportedOption(
          "alpha_pattern", "\"\(member.name.prefix(60))\": \(member.value.kind)",
          expected: "module names, not regular expressions, each with a number")
      }
      alphas[name] = (order, alpha)
    }
  }

  /// PEFT keeps adding variants of LoRA, so any unknown option that is enabled is rejected.
  private static func checkOptions(_ config: ConfigObject) throws(FormatError) {
    guard config.value("peft_type") == .string("LORA") else {
      throw config.unsupportedOption(
        "peft_type", config.value("peft_type").kind, expected: "\"LORA\"")
    }
    for member in config.members
    where member.value.isEnabled && !supportedKeys.contains(member.name) {
      throw config.unsupportedOption(
        member.name, member.value.kind, expected: "LoRA, rsLoRA or DoRA without this option")
    }
    if case .string(let method) = config.value("init_lora_weights"),
      !["gaussian", "eva", "orthogonal"].contains(method)
    {
      throw config.unsupportedOption(
        "init_lora_weights", "\"\(method.prefix(60))\"",
        expected: "an initialization that leaves the base model's weights unchanged")
    }
    if let task = try config.string("task_type"), ["SEQ_CLS", "TOKEN_CLS"].contains(task) {
      throw config.failure(
        "task_type", .unsupported(found: "\"\(task)\""), expected: "an adapter that generates text")
    }
  }

  /// The factor of B·A: alpha / rank, or alpha / √rank for rsLoRA.
  /// - Parameter module: the layer's name in `transformers`.
  func scale(of module: String, rank: Int) -> Float {
    let parts = module.split(separator: ".", maxSplits: 32)
    let names = ["^" + module] + parts.indices.map { parts[$0...].joined(separator: ".") }
    let alpha = names.compactMap { alphas[$0] }.min { $0.order < $1.order }?.alpha ?? alpha
    return Float(alpha / (usesRSLoRA ? Double(rank).squareRoot() : Double(rank)))
  }

  /// Writes the config of an adapter whose B·A has the factor 1.
  ///
  /// - Parameters:
  ///   - targets: the modules that have A and B.
  ///   - modulesToSave: the modules that the adapter replaces.
  public static func save(
    folder: String, base: String, revision: String?, rank: Int, targets: [String],
    modulesToSave: [String]
  ) throws(FormatError) {
    let saved = modulesToSave.map(JSONValue.string)
    let object: JSONValue = [
      "peft_type": "LORA", "task_type": "CAUSAL_LM", "base_model_name_or_path": .string(base),
      "revision": revision.map(JSONValue.string) ?? .null, "inference_mode": .bool(true),
      "r": .int(rank), "lora_alpha": .int(rank),
      "target_modules": .array(targets.map(JSONValue.string)),
      "modules_to_save": saved.isEmpty ? .null : .array(saved),
    ]
    try writeFile(folder + "/" + fileName, object.encoded(indented: true))
  }
}

extension ConfigObject {
  fileprivate func unsupportedOption(_ key: String, _ found: String, expected: String)
    -> FormatError
  {
    failure(
      key, .unsupported(found: found), expected: expected,
      remedy: "merge the adapter into its model (PEFT's `merge_and_unload`) and use the result")
  }
}

extension JSONValue {
  /// False for the values that turn an option off.
  var isEnabled: Bool { ![.null, .bool(false), .array([]), .object([])].contains(self) }
}
