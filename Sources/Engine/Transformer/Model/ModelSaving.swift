public import ComdFormats
import Foundation
import ComdKernels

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
    try createFolder(folder)
    try saveWeights(to: folder + "/model.safetensors", precision: precision)
    try saveProcessing(folder: folder)
    try config.save(folder: folder)
  }

  /// Writes the tokenizer, the processor and the generation config.
  func saveProcessing(folder: String) throws(FormatError) {
    try tokenizer?.save(folder: folder)
    try imageProcessor?.save(folder: folder)
    if let tokenizer, imageProcessor != nil { try vlm?.saveProcessor(folder: folder, tokenizer) }
    if let decoder = config.decoder { try generationConfig.save(folder: folder, decoder) }
  }

  private func saveWeights(to path: String, precision: TensorEncoding) throws {
    let compute = try Compute()
    let added = secondLayerOfLinearProjector()
    let saved = ParameterLayout(config)
    let shapes = saved.parameters.map { TensorShape(name: $0.name, shape: $0.shape) }
    var source = FloatBuffer(zeros: 0)
    // The heads weigh features far from 0, so rounding errors would not cancel.
    let heads = Set(layout.parameters.filter { $0.part == .heads }.map(\.name))
    try writeSafetensors(shapes + added.map(\.0), precision: precision, exact: heads, to: path) {
      name, range, target in
      if range.lowerBound == 0 {
        guard
          let next = saved[name].map({ merged($0, on: compute) })
            ?? added.first(where: { $0.0.name == name })?.1
        else { preconditionFailure("unknown tensor \(name)") }
        source = next
      }
      for (place, index) in range.enumerated() { target[place] = source[index] }
    }
  }

  /// The tensors of `ProjectorLayout.identityLayer`, if the model has one.
  func secondLayerOfLinearProjector() -> [(TensorShape, FloatBuffer)] {
    guard let vlm, let name = vlm.projectorLayouts[0].identityLayer else { return [] }
    let columns = vlm.decoder.hiddenSize
    let identity = FloatBuffer(zeros: columns * columns)
    for column in 0..<columns { identity[column * columns + column] = 1 }
    var layer = [(TensorShape(name: "\(name).weight", shape: [columns, columns]), identity)]
    if vlm.projector.hasBias {
      layer.append(
        (TensorShape(name: "\(name).bias", shape: [columns]), FloatBuffer(zeros: columns)))
    }
    return layer
  }
}

func createFolder(_ path: String) throws(FormatError) {
  do {
    try FileManager.default.createDirectory(atPath: path, withIntermediateDirectories: true)
  } catch {
    throw FormatError(
      file: path, subject: "file", problem: .unreadable(error.localizedDescription),
      expected: "a writable path", remedy: "check path, permissions and free space")
  }
}
