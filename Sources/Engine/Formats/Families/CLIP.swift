import ComdBasics

// CLIP's vision encoder.
// Source: Radford et al. 2021; transformers, `CLIPVisionConfig` and `CLIPImageProcessor`.

extension VisionFamily {
  public static let clip = VisionFamily(
    name: "clip", modelType: "clip_vision_model", dualEncoderType: "clip",
    className: "CLIPVisionModel", traits: VisionTraits(hasInputNorm: true, hasPatchBias: false),
    tensorNames: VisionTensorNames(inputNorm: "pre_layrnorm"),
    imageProcessor: ImageProcessor(kind: .clip, resize: .none, crop: nil, normalization: .clip),
    read: readEncoder,
    members: {
      $0.usualMembers + [
        ("intermediate_size", .int($0.intermediateSize)),
        ("projection_dim", .int($0.projectionSize)),
      ]
    })
}

private func readEncoder(_ config: ConfigObject) throws(FormatError) -> VisionConfig {
  try visionConfig(
    config,
    defaults: VisionConfig(
      family: .clip, hiddenSize: 768, intermediateSize: 3072, layerCount: 12, headCount: 12,
      imageSize: 224, patchSize: 32, normEpsilon: 1e-5, activation: .quickGELU))
}

extension ImageProcessor.Kind {
  public static let clip = ImageProcessor.Kind(
    name: "CLIPImageProcessor", formerName: "CLIPFeatureExtractor", crops: true,
    normalization: .clip)
}
