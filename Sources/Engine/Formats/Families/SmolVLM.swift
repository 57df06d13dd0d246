import ComdBasics

// SmolVLM and Idefics3, the same model under two names: the first SmolVLM is an `idefics3`. Its
// SigLIP tower encodes tiles, whose patches are merged by pixel shuffle and one linear layer.
// Source: transformers, `Idefics3Config` and `Idefics3ImageProcessor`.

extension VisionLanguageArchitecture {
  public static let idefics3 = architecture("idefics3", classPrefix: "Idefics3")
  public static let smolvlm = architecture("smolvlm", classPrefix: "SmolVLM")

  private static func architecture(
    _ name: String, classPrefix: String
  ) -> VisionLanguageArchitecture {
    VisionLanguageArchitecture(
      name: name, classPrefix: classPrefix,
      traits: VisionLanguageTraits(
        normsTowerOutput: true,
        // Some vocabularies need nine tokens for a tile's tag.
        markers: ImageMarkers(texts: tileTags, countMax: { tiles in 11 * tiles })),
      prefixes: TensorPrefixes(tower: "model.vision_model.", decoder: "model.text_model."),
      projector: { _, _ in
        ProjectorLayout(
          module: "connector",
          first: .init("model.connector.modality_projection.proj.weight", gguf: "mm.model.fc"))
      },
      read: readModel, members: modelMembers,
      towerMembers: { $0.tower.members(modelType: name + "_vision") },
      processorMembers: { vlm, _ in [("image_seq_len", .int(vlm.imageTokenCount))] },
      ggufProjectorType: "idefics3")
  }
}

private func readModel(_ config: ConfigObject) throws(FormatError) -> VisionLanguageConfig {
  var defaults = siglipDefaults
  defaults.hiddenSize = 1152
  defaults.headCount = 16
  defaults.patchSize = 32
  let side = try config.integer("scale_factor", default: 2, in: SizeLimits.mergeSide)
  return try mergingConfig(
    config, visionConfig(config.objectOrEmpty("vision_config"), defaults: defaults),
    ProjectorConfig(.linear, hasBias: false, mergeSide: side), text: .llama, imageToken: 128_257)
}

private func modelMembers(_ vlm: VisionLanguageConfig) -> ConfigMembers {
  [
    ("image_token_id", .int(vlm.imageToken)), ("scale_factor", .int(vlm.projector.mergeSide)),
    ("pad_token_id", .token(vlm.decoder.padToken)),
  ]
}

/// Each tile is preceded by a tag with its row and column, and the whole image by its own tag.
private func tileTags(rows: Int, columns: Int) -> [String] {
  let mark = "<fake_token_around_image>"
  let tiles = (0..<rows * columns).map { tile in
    let (row, column) = tile.quotientAndRemainder(dividingBy: columns)
    return (row > 0 && column == 0 ? "\n" : "") + "\(mark)<row_\(row + 1)_col_\(column + 1)>"
  }
  return tiles + [(tiles.isEmpty ? "" : "\n\n") + mark + "<global-img>", mark]
}

// MARK: - Image processor

extension ImageProcessor.Kind {
  public static let idefics3 = kind("Idefics3ImageProcessor")
  public static let smolvlm = kind("SmolVLMImageProcessor")

  private static func kind(_ name: String) -> ImageProcessor.Kind {
    ImageProcessor.Kind(
      name: name, filter: .lanczos, normalization: .half, padsBatches: true, readSizes: sizeRules)
  }
}

private func sizeRules(_ config: ConfigObject) throws(FormatError) -> ImageProcessor.SizeRules {
  let edge = try config.objectOrEmpty("max_image_size").integer(
    "longest_edge", default: 364, in: 1...4096)
  let splits = try config.bool("do_image_splitting", default: true)
  let longest = try config.size("longest_edge", default: 1456, in: 1...min(4096, 16 * edge))
  return (.longestEdge(longest), splits ? .covering(edge: edge) : .whole(edge: edge))
}
