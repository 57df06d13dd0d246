import ComdFormats

/// A model in GGUF: the language model's file and, for a vision-language model, its `mmproj` file.
struct GGUFModel {
  let file: GGUFFile
  let projector: GGUFProjector?
  let config: ModelConfig
  /// Named as in `ParameterLayout`.
  let tensors: TensorStore

  init(_ path: String) throws(FormatError) {
    let file = try GGUFFile(path: path)
    let text = try file.decoderConfig()
    var tensors = try file.huggingFaceTensors()
    let projector = try GGUFProjector.find(beside: file, text)
    if let projector {
      let alone = TensorPrefixes.standalone
      let within = projector.config.prefixes
      let language = try tensors.renamed { name in
        name == alone.head ? within.head : within.decoder + name.dropFirst(alone.decoder.count)
      }
      tensors = language.merging(try Self.visionTensors(projector))
    }
    config = projector.map { ModelConfig.visionLanguage($0.config) } ?? .decoder(text)
    self.file = file
    self.projector = projector
    self.tensors = tensors
  }

  var paths: [String] { file.files + (projector?.file.files ?? []) }

  func tokenizer() throws(FormatError) -> Tokenizer {
    let stored = try file.tokenizer()
    guard let projector else { return stored }
    var own = stored
    own.chatTemplate = projector.chatTemplate
    // A template that was edited after the export is used as it is.
    return projector.config.ggufChatTemplate(own) == stored.chatTemplate ? own : stored
  }

  /// Undoes what the export did to the tensors of tower and projector.
  private static func visionTensors(_ projector: GGUFProjector) throws(FormatError) -> TensorStore {
    let vlm = projector.config
    let stored = projector.file.tensors
    var list = TensorList(precision: .f32)
    list.addVision(vlm) { name, shape in
      GGUFTensor(name: name, shape: shape, encoding: .f32) { _ in 0 }
    }
    var names: [String: String] = [:]
    var frames: [[Float]] = []
    var computed: [(TensorShape, [Float])] = []
    let tower = VisionTensors(vlm.prefixes.tower, vlm.tower) { TensorShape(name: $0, shape: $1) }
    let patches = tower.patches.weight
    for (tensor, origin) in zip(list.tensors, list.origins) {
      try stored.require(tensor.name, shape: tensor.shape)
      if origin.name == patches.name {
        frames.append(try stored.floats(tensor.name))
      } else if origin.plus != 0 {
        let values = try stored.floats(tensor.name).map { $0 - origin.plus }
        computed.append((TensorShape(name: origin.name, shape: tensor.shape), values))
      } else {
        names[tensor.name] = origin.name
      }
    }
    let area = vlm.tower.patchSize * vlm.tower.patchSize
    let interleaved = (0..<patches.shape.reduce(1, *)).map { index -> Float in
      let (plane, frame) = (index / area).quotientAndRemainder(dividingBy: frames.count)
      return frames[frame][plane * area + index % area]
    }
    return try stored.renamed { names[$0] }.merging(
      TensorStore(computed + [(patches, interleaved)], origin: projector.file.path))
  }
}
