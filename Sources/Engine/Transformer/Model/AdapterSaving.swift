import ComdBasics
public import ComdFormats
import ComdKernels
import ComdPlatform
import Dispatch
import Foundation

extension Model {
  /// The highest rank of an exported adapter, which is also the highest that vLLM serves.
  private static let adapterRankMax = 512

  /// Writes a PEFT adapter that turns `base` into this model, with the tokenizer, the processor and
  /// the generation config.
  ///
  /// The linear layers of the language model become LoRA matrices (see `LowRankFactors`), and a
  /// trained projector is stored whole, as `modules_to_save`.
  /// - Parameters:
  ///   - name: the base model's path or Hub ID, as PEFT is to find it.
  ///   - revision: the base model's commit on the Hub.
  /// - Returns: the adapter's rank.
  /// - Throws: `FormatError` if the models differ in a way that LoRA cannot express.
  /// - Precondition: `isTrainable`.
  @discardableResult
  public func save(
    adapter folder: String, base: ModelFiles, name: String, revision: String? = nil,
    precision: TensorEncoding = .f32
  ) throws -> Int {
    precondition(isTrainable, "an inference-only model cannot be saved")
    let (factors, hasNewProjector) = try differences(from: base)
    let rank = max(1, factors.values.map(\.rank).max() ?? 0)
    var tensors: [String: (shape: [Int], value: (Int) -> Float)] = [:]
    var targets: [String] = []
    let linear = ParameterLayout(config).parameters.filter(\.isAdaptable)
    // PEFT needs at least one target, even if only the projector was trained.
    let adapted =
      factors.isEmpty ? Array(linear.prefix(1)) : linear.filter { factors[$0.name] != nil }
    for parameter in adapted {
      let module = moduleName(String(parameter.name.dropLast(".weight".count)))
      let a: [[Float]] = factors[parameter.name]?.a ?? []
      let b: [[Float]] = factors[parameter.name]?.b ?? []
      let outputs = parameter.shape[0]
      let inputs = parameter.shape[1]
      // Layers of a lower rank are padded with zeros.
      func value(_ vectors: [[Float]], _ vector: Int, _ index: Int) -> Float {
        vector < vectors.count ? vectors[vector][index] : 0
      }
      tensors[module + ".lora_A.weight"] = ([rank, inputs], { value(a, $0 / inputs, $0 % inputs) })
      tensors[module + ".lora_B.weight"] = ([outputs, rank], { value(b, $0 % rank, $0 / rank) })
      targets.append(module)
    }
    if hasNewProjector {
      let own = layout.parameters.filter { $0.part == .projector }.map {
        (TensorShape(name: $0.name, shape: $0.shape), parameters[$0.range])
      }
      for (tensor, values) in own + secondLayerOfLinearProjector() {
        tensors[moduleName(tensor.name)] = (tensor.shape, { values[$0] })
      }
    }
    try createFolder(folder)
    let prefix = "base_model.model."
    try writeSafetensors(
      tensors.map { TensorShape(name: prefix + $0.key, shape: $0.value.shape) },
      precision: precision, to: folder + "/" + AdapterConfig.weightsName
    ) { name, range, target in
      guard let tensor = tensors[String(name.dropFirst(prefix.count))] else { return }
      for (place, index) in range.enumerated() { target[place] = tensor.value(index) }
    }
    try saveProcessing(folder: folder)
    try AdapterConfig.save(
      folder: folder, base: name, revision: revision, rank: rank, targets: targets,
      modulesToSave: hasNewProjector ? vlm?.projectorLayouts.map(\.module) ?? [] : [])
    return rank
  }

  /// - Returns: the factors of the linear layers that differ, and whether the projector does.
  private func differences(from base: ModelFiles) throws -> ([String: LowRankFactors], Bool) {
    let stored = ParameterLayout(config).parameters
    for parameter in stored { try base.tensors.require(parameter.name, shape: parameter.shape) }
    struct Found {
      var factors: [String: LowRankFactors] = [:]
      var hasNewProjector = false
      var failure: (any Error)?
    }
    let found = Mutex(Found())
    DispatchQueue.concurrentPerform(iterations: stored.count) { index in
      guard found.withLock({ $0.failure == nil }) else { return }
      let parameter = stored[index]
      do {
        let new = merged(parameter, on: try Compute()).array
        let old = try base.tensors.floats(parameter.name)
        base.tensors.release(parameter.name)
        if new == old { return }
        if parameter.part == .projector {
          found.withLock { $0.hasNewProjector = true }
          return
        }
        guard parameter.isAdaptable,
          let factors = LowRankFactors(
            of: new, minus: old, columns: parameter.shape[1], rankMax: Self.adapterRankMax)
        else {
          throw FormatError(
            file: base.path, subject: "tensor \(parameter.name)",
            problem: .unsupported(
              found: "a difference from the fine-tuned model that is not LoRA's"),
            expected: "the base model of a student that was trained with `finetune.lora` and "
              + "saved in f32 (`finetune.save_bf16: false`)",
            remedy: "name that base model, or use the student's merged weights")
        }
        found.withLock { $0.factors[parameter.name] = factors }
      } catch {
        found.withLock { $0.failure = error }
      }
    }
    let result = found.withLock { $0 }
    if let failure = result.failure { throw failure }
    return (result.factors, result.hasNewProjector)
  }

  /// A name in a model's files as the loaded model has it in `transformers`, which PEFT uses.
  private func moduleName(_ name: String) -> String {
    name.hasPrefix("model.")
      ? name : "model." + name.replacing("language_model.model.", with: "language_model.")
  }
}
