import ComdBasics

// SigLIP's vision encoder, which has no class token. Only a classifier uses its pooling head.
// Source: Zhai et al. 2023; transformers, `SiglipVisionConfig` and `SiglipImageProcessor`.

extension VisionFamily {
  public static let siglip = VisionFamily(
    name: "siglip", modelType: "siglip_vision_model", dualEncoderType: "siglip",
    className: "SiglipVisionModel", poolingKey: "vision_use_head",
    traits: VisionTraits(classRows: 0), tensorNames: VisionTensorNames(pooling: "head"),
    imageProcessor: ImageProcessor(kind: .siglip, resize: .none, crop: nil, normalization: .half),
    read: readEncoder,
    members: {
      $0.usualMembers + [
        ("intermediate_size", .int($0.intermediateSize)), ("vision_use_head", .bool(false)),
      ]
    })
}

let siglipDefaults = VisionConfig(
  family: .siglip, hiddenSize: 768, intermediateSize: 3072, layerCount: 12, headCount: 12,
  imageSize: 224, patchSize: 16, normEpsilon: 1e-6, activation: .geluTanh)

private func readEncoder(_ config: ConfigObject) throws(FormatError) -> VisionConfig {
  try visionConfig(config, defaults: siglipDefaults)
}

extension ImageProcessor.Kind {
  public static let siglip = ImageProcessor.Kind(name: "SiglipImageProcessor", normalization: .half)
}
