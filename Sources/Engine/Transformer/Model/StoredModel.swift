import ComdFormats
import Foundation

/// The config and the tensors of any kind of model, in a Hugging Face folder or in GGUF. The
/// headers of the weights have been read, but not the weights themselves, and no tokenizer.
struct StoredModel {
  let config: ModelConfig
  /// Named as in `ParameterLayout`, with a PEFT adapter's changes.
  let tensors: TensorStore
  let imageProcessor: ImageProcessor?
  /// The files that hold the weights.
  let paths: [String]
  /// The model's GGUF file, or nil if the model is a folder.
  let gguf: GGUFModel?

  init(_ path: String) throws(FormatError) {
    guard try isModelFolder(path) else {
      let model = try GGUFModel(path)
      config = model.config
      tensors = model.tensors
      paths = model.paths
      imageProcessor = model.projector?.imageProcessor
      gguf = model
      return
    }
    var config = try ModelConfig(folder: path)
    var tensors = try TensorStore(folder: path).renamed { canonicalName($0, config) }
    var weights = Set(tensors.files)
    let names = config.prefixes
    if config.vlm?.traits.infersTiedEmbedding == true {
      config.updateDecoder { $0.tiedEmbedding = !tensors.contains(names.head) }
    }
    if let adapter = try AdapterConfig.find(in: path) {
      let pair = (embedding: names.decoder + "embed_tokens.weight", head: names.head)
      let isTied = config.decoder?.tiedEmbedding == true
      tensors = try tensors.adapted(by: adapter, tied: isTied ? pair : nil) {
        canonicalName($0, config)
      }
      if tensors.contains(names.head) { config.updateDecoder { $0.tiedEmbedding = false } }
      weights.insert(path + "/" + AdapterConfig.weightsName)
    }
    try checkSecondLayer(config, tensors)
    self.config = config
    self.tensors = tensors
    paths = weights.sorted()
    gguf = nil
    imageProcessor = try ImageProcessor.find(in: path)
  }

  /// The tensors of its vision encoder, with another prefix.
  func encoderTensors(prefix: String) throws(FormatError) -> TensorStore {
    let own = config.prefixes.tower
    return try tensors.renamed { $0.hasPrefix(own) ? prefix + $0.dropFirst(own.count) : nil }
  }
}

/// False for a file, which can only be GGUF.
/// - Throws: `FormatError` if nothing is at the path.
func isModelFolder(_ path: String) throws(FormatError) -> Bool {
  var isFolder: ObjCBool = false
  guard FileManager.default.fileExists(atPath: path, isDirectory: &isFolder) else {
    throw FormatError(
      file: path, subject: "model", problem: .missing,
      expected: "a Hugging Face folder or a GGUF file", remedy: "check the path")
  }
  return isFolder.boolValue
}

/// A linear projector is saved with a second layer that is the identity. Any other second layer was
/// written by another program, and ignoring it would change the model's answers.
private func checkSecondLayer(_ config: ModelConfig, _ source: TensorStore) throws(FormatError) {
  guard let vlm = config.vlm, let layer = vlm.projectorLayouts[0].identityLayer else { return }
  let columns = vlm.decoder.hiddenSize
  for (name, diagonal) in [("weight", Float(1)), ("bias", 0)] {
    let tensor = "\(layer).\(name)"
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
private func canonicalName(_ name: String, _ config: ModelConfig) -> String? {
  if name.hasSuffix("position_ids") || name.hasSuffix("rotary_emb.inv_freq") { return nil }
  switch config {
  case .decoder:
    // The decoder of a VLM that was saved without its tower keeps its names.
    for prefix in ["model.language_model.", "language_model.model."] where name.hasPrefix(prefix) {
      return "model." + name.dropFirst(prefix.count)
    }
    return name
  case .classifier: return name
  case .vision(let tower): return String(name.trimmingPrefix(tower.family.tensorNames.baseModel))
  case .visionLanguage(let vlm):
    // The others have had the same names in all versions.
    guard vlm.prefixes == .nested else { return name }
    let inner = name.hasPrefix("model.") ? name.dropFirst("model.".count) : Substring(name)
    if inner.hasPrefix("vision_tower.") {
      let own = inner.dropFirst("vision_tower.".count)
      return "vision_tower." + own.trimmingPrefix(vlm.tower.family.tensorNames.baseModel)
    }
    if inner == "lm_head.weight" { return "language_model.lm_head.weight" }
    if inner.hasPrefix("language_model.") && inner.startIndex != name.startIndex {
      return "language_model.model." + inner.dropFirst("language_model.".count)
    }
    return String(inner)
  }
}
