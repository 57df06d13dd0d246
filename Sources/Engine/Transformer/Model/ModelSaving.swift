public import Formats
import Foundation
import Kernels

extension Model {
  /// Writes a Hugging Face folder that `transformers` opens: configuration, weights, generation
  /// settings, and tokenizer and image processor when the model has them.
  ///
  /// Adapters are merged into the weights, one matrix at a time. The output is deterministic, and
  /// each file is written atomically.
  /// - Throws: `FormatError` when a file cannot be written; `KernelError` as `Compute` does.
  /// - Precondition: `isTrainable`.
  public func save(folder: String, precision: TensorEncoding = .f32) throws {
    precondition(isTrainable, "an inference-only model cannot be saved")
    do {
      try FileManager.default.createDirectory(
        atPath: folder, withIntermediateDirectories: true)
    } catch {
      throw unwritable(folder, error)
    }
    try saveWeights(to: folder + "/model.safetensors", precision: precision)
    try tokenizer?.save(folder: folder)
    try imageProcessor?.save(folder: folder)
    if let tokenizer, imageProcessor != nil { try vlm?.saveProcessor(folder: folder, tokenizer) }
    try write(generationConfig, to: folder + "/generation_config.json")
    try config.save(folder: folder)
  }

  private func saveWeights(to path: String, precision: TensorEncoding) throws {
    let (compute, added) = (try Compute(), secondLayerOfLinearProjector())
    let shapes = layout.parameters.filter { $0.part != .adapters }.map {
      TensorShape(name: $0.name, shape: $0.shape)
    }
    var source = FloatBuffer(zeros: 0)
    try writeSafetensors(shapes + added.map(\.0), precision: precision, to: path) {
      name, range, target in
      if range.lowerBound == 0 {
        guard
          let next = layout[name].map({ merged($0, on: compute) })
            ?? added.first(where: { $0.0.name == name })?.1
        else { preconditionFailure("unknown tensor \(name)") }
        source = next
      }
      for (place, index) in range.enumerated() { target[place] = source[index] }
    }
  }

  /// LLaVA's files always have two layers with an activation between: a linear projector is
  /// written with the activation `linear` and an identity second layer.
  private func secondLayerOfLinearProjector() -> [(TensorShape, FloatBuffer)] {
    guard let vlm, vlm.hasIdentityLayer else { return [] }
    let columns = vlm.decoder.hiddenSize
    let identity = FloatBuffer(zeros: columns * columns)
    for column in 0..<columns { identity[column * columns + column] = 1 }
    let name = "multi_modal_projector.linear_2"
    var layer = [(TensorShape(name: "\(name).weight", shape: [columns, columns]), identity)]
    if vlm.projector.hasBias {
      layer.append(
        (TensorShape(name: "\(name).bias", shape: [columns]), FloatBuffer(zeros: columns)))
    }
    return layer
  }

  private var generationConfig: String {
    let ends = text.endTokens.map { "\($0)" }.joined(separator: ", ")
    let members: [String?] = [
      text.beginToken.map { "\"bos_token_id\": \($0)" },
      text.endTokens.isEmpty ? nil : "\"eos_token_id\": [\(ends)]",
      text.padToken.map { "\"pad_token_id\": \($0)" },
    ]
    return "{\n" + members.compactMap { $0.map { "  \($0)" } }.joined(separator: ",\n") + "\n}\n"
  }

  private func write(_ text: String, to path: String) throws(FormatError) {
    do {
      try Data(text.utf8).write(to: URL(fileURLWithPath: path), options: .atomic)
    } catch {
      throw unwritable(path, error)
    }
  }
}

extension VisionLanguageConfig {
  var hasIdentityLayer: Bool { architecture == .llava && projector.kind == .linear }
}

private func unwritable(_ path: String, _ error: any Error) -> FormatError {
  FormatError(
    file: path, subject: "file", problem: .unreadable(error.localizedDescription),
    expected: "a writable path", remedy: "check path, permissions and free space")
}
