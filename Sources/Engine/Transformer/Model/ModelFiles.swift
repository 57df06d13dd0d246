import Dispatch
public import Formats
import Foundation
import Locks

/// A model's files, opened: the config, the tokenizer and the headers of the weights have been read
/// and checked, but not the weights themselves.
public struct ModelFiles: Sendable {
  public let path: String
  public let config: ModelConfig
  /// Nil where a folder has no `tokenizer.json`.
  public let tokenizer: Tokenizer?
  /// Nil where a folder has no settings of an image processor.
  public let imageProcessor: ImageProcessor?
  let generationConfig: GenerationConfig
  /// Named as in `ParameterLayout`, with a PEFT adapter's changes.
  let tensors: TensorStore
  /// The paths of the model's files. In a folder these are only the files that are read here: no
  /// other formats of the same weights, no logs or images.
  public let paths: [String]

  /// Opens a Hugging Face folder (a text decoder or a vision-language model) or a GGUF file. A PEFT
  /// adapter in the folder is applied, and an `mmproj` file beside a GGUF file is opened with it.
  /// - Throws: `FormatError` naming file, tensor or key, and what was expected.
  public init(_ path: String) throws(FormatError) {
    self.path = path
    var isFolder: ObjCBool = false
    guard FileManager.default.fileExists(atPath: path, isDirectory: &isFolder) else {
      throw FormatError(
        file: path, subject: "model", problem: .missing,
        expected: "a Hugging Face folder or a GGUF file", remedy: "check the path")
    }
    guard isFolder.boolValue else {
      let model = try GGUFModel(path)
      (config, tensors, paths) = (model.config, model.tensors, model.paths)
      tokenizer = try model.tokenizer()
      imageProcessor = model.projector?.imageProcessor
      generationConfig = GenerationConfig(model.file)
      try config.checkWork(of: imageProcessor, model: path)
      return
    }
    var config = try ModelConfig(writingText: path)
    var tensors = try TensorStore(folder: path).renamed { canonicalName($0, config) }
    var weights = Set(tensors.files)
    let names = config.prefixes
    if case .visionLanguage(let vlm) = config, vlm.architecture == .internvl {
      // config.json may not state this; `transformers` also infers it from the tensors.
      config.tiedEmbedding = !tensors.contains(names.head)
    }
    if let adapter = try AdapterConfig.find(in: path) {
      let pair = (embedding: names.decoder + "embed_tokens.weight", head: names.head)
      tensors = try tensors.adapted(by: adapter, tied: config.tiedEmbedding ? pair : nil) {
        canonicalName($0, config)
      }
      if tensors.contains(names.head) { config.tiedEmbedding = false }
      weights.insert(path + "/" + AdapterConfig.weightsName)
    }
    try checkSecondLayer(config, tensors)
    (self.config, self.tensors) = (config, tensors)
    tokenizer = isThere(path + "/" + "tokenizer.json") ? try Tokenizer(folder: path) : nil
    imageProcessor = try ImageProcessor.find(in: path)
    generationConfig = try GenerationConfig(folder: path)
    paths = modelMetadataFiles.map { path + "/" + $0 }.filter(isThere) + weights.sorted()
    try config.checkWork(of: imageProcessor, model: path)
  }

  public var seesImages: Bool {
    if case .visionLanguage = config { imageProcessor != nil } else { false }
  }

  /// The maximum tokens of a prompt and its answer.
  public var contextLength: Int { ModelOutline(config).text.contextLength }
  /// The size of the model's vocabulary.
  public var vocabularySize: Int { ModelOutline(config).text.vocabularySize }
  /// The tokens per image; for tiled models, the maximum.
  public var imageTokens: Int { ModelOutline(config, imageProcessor).imageTokens }

  /// Reads every weight once, on all cores, and keeps none. Checks that each tensor exists in its
  /// shape and has finite values, and that no part of a file is missing.
  ///
  /// - Parameter onProgress: called from several threads with the number of parameters read so far
  ///   and the number of all parameters.
  /// - Throws: `FormatError` for the first invalid tensor in the order of the layout.
  public func checkWeights(
    onProgress: @escaping @Sendable (_ done: Int, _ all: Int) -> Void = { _, _ in }
  ) throws(FormatError) {
    try tensors.checkHoles()
    let layout = ParameterLayout(config)
    let found = Mutex((done: 0, failures: [Int: FormatError]()))
    DispatchQueue.concurrentPerform(iterations: layout.parameters.count) { index in
      let parameter = layout.parameters[index]
      var failure: FormatError?
      do throws(FormatError) {
        try tensors.checkNumbers(parameter.name, shape: parameter.shape)
      } catch {
        failure = error
      }
      let done = found.withLock { found in
        found.done += parameter.range.count
        found.failures[index] = failure
        return found.done
      }
      onProgress(done, layout.count)
    }
    if let first = found.withLock({ $0.failures.min { $0.key < $1.key } }) { throw first.value }
  }
}

extension ModelConfig {
  fileprivate var tiedEmbedding: Bool {
    get {
      switch self {
      case .decoder(let text): text.tiedEmbedding
      case .visionLanguage(let vlm): vlm.decoder.tiedEmbedding
      case .vision: false
      }
    }
    set {
      switch self {
      case .decoder(var text):
        text.tiedEmbedding = newValue
        self = .decoder(text)
      case .visionLanguage(var vlm):
        vlm.decoder.tiedEmbedding = newValue
        self = .visionLanguage(vlm)
      case .vision: break
      }
    }
  }

  /// See `ImageProcessor.checkWork`.
  func checkWork(of processor: ImageProcessor?, model: String) throws(FormatError) {
    if case .visionLanguage(let vlm) = self {
      try processor?.checkWork(for: vlm.tower, model: model)
    }
  }
}

/// A linear projector is saved with a second layer that is the identity. Any other second layer was
/// written by another program, and ignoring it would change the model's answers.
private func checkSecondLayer(_ config: ModelConfig, _ source: TensorStore) throws(FormatError) {
  guard case .visionLanguage(let vlm) = config, vlm.hasIdentityLayer else { return }
  let columns = vlm.decoder.hiddenSize
  for (name, diagonal) in [("weight", Float(1)), ("bias", 0)] {
    let tensor = "multi_modal_projector.linear_2.\(name)"
    guard source.contains(tensor) else { continue }
    let values = try source.floats(tensor)
    let step = columns + 1
    let isNothing = values.indices.allSatisfy { values[$0] == ($0 % step == 0 ? diagonal : 0) }
    guard isNothing else {
      throw FormatError(
        file: source.origin, subject: "tensor \(tensor)",
        problem: .malformed(found: "a layer that changes its input"),
        expected: "the identity, because mm_projector_type is linear",
        remedy: "multiply the two layers into linear_1")
    }
  }
}

/// Translates the tensor names of older versions and other programs into those that this project
/// and `transformers` 5 write; nil for tensors that no model here has.
func canonicalName(_ name: String, _ config: ModelConfig) -> String? {
  if name.hasSuffix("position_ids") || name.hasSuffix("rotary_emb.inv_freq") { return nil }
  switch config {
  case .decoder:
    // The text model of Gemma-3 may be stored together with a vision tower.
    for prefix in ["model.language_model.", "language_model.model."] where name.hasPrefix(prefix) {
      return "model." + name.dropFirst(prefix.count)
    }
    return name
  case .vision: return towerName(Substring(name))
  case .visionLanguage(let vlm):
    // These have had the same names in all versions.
    if vlm.prefixes.tower.hasPrefix("model.") { return name }
    let inner = name.hasPrefix("model.") ? name.dropFirst("model.".count) : Substring(name)
    if inner.hasPrefix("vision_tower.") {
      return towerName(inner.dropFirst("vision_tower.".count)).map { "vision_tower." + $0 }
    }
    if inner == "lm_head.weight" { return "language_model.lm_head.weight" }
    if inner.hasPrefix("language_model.") && inner.startIndex != name.startIndex {
      return "language_model.model." + inner.dropFirst("language_model.".count)
    }
    return String(inner)
  }
}

/// The part of a vision tensor's name that is the same in all checkpoint formats.
private func towerName(_ name: Substring) -> String? {
  for prefix in ["vision_model.", "dinov2."] where name.hasPrefix(prefix) {
    return String(name.dropFirst(prefix.count))
  }
  return String(name)
}
