import ArgumentParser
import Comd
import ComdBasics
import ComdFormats
import ComdKernels
import ComdMessages
import ComdSharedSteps
import ComdTransformer
import ComdWorkerRuntime
import Foundation

struct ModelInformation: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "info",
    abstract: "Show a model's components, parameter counts and memory requirements.",
    discussion: """
      No weights are loaded. For a folder, only config.json is read, so you can size a model \
      before downloading it.

      Example:
        comd model info models/llava-7b --batch-size 8 --max-model-len 2048
        comd model info llava-13b/ --weights q4_0 --max-model-len 1024 --memory 10GiB
        comd model info student/ --train projector-and-language --train-tokens 2048 \\
          --json
      """)

  /// The encoding of the language model's matrices.
  enum Weights: String, CaseIterable, ExpressibleByArgument {
    case f32, q40 = "q4_0", q41 = "q4_1", q4K = "q4_k", q50 = "q5_0", q80 = "q8_0", q6K = "q6_k"

    var encoding: TensorEncoding {
      switch self {
      case .f32: .f32
      case .q40: .q40
      case .q41: .q41
      case .q4K: .q4K
      case .q50: .q50
      case .q80: .q80
      case .q6K: .q6K
      }
    }
  }

  enum Trained: String, CaseIterable, ExpressibleByArgument {
    case projector, lora, projectorAndLanguage = "projector-and-language", all
    case visionAndProjector = "vision-and-projector"

    var parts: Trainable {
      switch self {
      case .projector: .projector
      case .lora, .projectorAndLanguage: .projectorAndLanguage
      case .visionAndProjector: .visionAndProjector
      case .all: .all
      }
    }
  }

  @Argument(help: "A Hugging Face folder (config.json is enough), a GGUF file or a Hub ID.")
  var model: String
  @Option(name: .customLong("batch-size"), help: "Number of requests in an inference batch.")
  var batch = 1
  @Option(
    name: .customLong("max-model-len"),
    help: "Tokens per request, prompt plus output (default: the model's context length).")
  var context: Int?
  @Option(help: "Assume this dtype or quantization for the language model (default: as stored).")
  var weights: Weights?
  @Option(help: "The parts to train (default: all; for a VLM, all but the vision tower).")
  var train: Trained?
  @Option(
    name: .customLong("train-tokens"), help: "Tokens per training pass, including image tokens.")
  var rows = 1_024
  @Option(name: .customLong("lora-rank"), help: "The LoRA rank for --train lora.")
  var rank = 16
  @Flag(help: "Assume gradient checkpointing, which stores only each layer's input.")
  var gradientCheckpointing = false
  @Option(help: "Fail if generation needs more memory than this, such as 8GiB.")
  var memory: Bytes?
  @OptionGroup var facts: FactOptions

  func validate() throws {
    try requireModel("model", model)
    try require("--batch-size", batch, in: 1...4_096)
    try require("--train-tokens", rows, in: 1...1_000_000)
    try require("--lora-rank", rank, in: 1...4_096)
    try require("--max-model-len", context, in: 1...10_000_000)
  }

  func run() throws {
    let model = try ModelSource.path(of: model, weights: false, terminal)
    var outline = try ModelOutline(model)
    if let weights { outline = outline.quantised(weights.encoding) }
    let context = min(context ?? outline.text.contextLength, outline.text.contextLength)
    let limits = outline.limits(batch: batch, context: context)
    let compute = try Compute()
    let memory = outline.generationMemory(limits, on: compute)
    let trained = train ?? (outline.vlm != nil ? .projectorAndLanguage : .all)
    let facts = ModelFacts(
      outline,
      generation: ModelFacts.Generation(
        batch: batch, context: context, weightBytes: memory.weights,
        keyValueBytes: memory.keyValues, activationBytes: memory.activations,
        featureBytes: memory.features, totalBytes: memory.total),
      training: ModelFacts.Training(
        trained.rawValue, rows: rows,
        outline.trainingMemory(
          trained.parts, rows: rows, gradientCheckpointing: gradientCheckpointing,
          adapters: trained == .lora ? LoRAConfig(rank: rank, alpha: 2 * Double(rank)) : nil,
          on: compute)),
      hasTokenizer: model.hasSuffix(".gguf")
        || FileManager.default.fileExists(atPath: model + "/tokenizer.json"))
    try self.facts.show(facts, or: facts.text)
    if let allowed = self.memory.map({ Int($0.count) }), memory.total > allowed {
      throw ComdError.failed("\(MemoryShortage(needed: memory, allowed: allowed))")
    }
  }
}

/// The information printed about a model.
struct ModelFacts: Encodable {
  struct Part: Encodable {
    var name: String
    var tensors: Int
    var parameters: Int
  }

  struct Generation: Encodable {
    var batch: Int
    var context: Int
    var weightBytes: Int
    var keyValueBytes: Int
    var activationBytes: Int
    var featureBytes: Int
    var totalBytes: Int
  }

  struct Training: Encodable {
    struct Share: Encodable {
      var workers: Int
      var bytesPerWorker: Int
    }

    var trained: String
    var rows: Int
    var weightBytes: Int
    var packedBytes: Int
    var activationBytes: Int
    var workers: [Share]

    init(_ trained: String, rows: Int, _ memory: TrainingMemory) {
      self.trained = trained
      self.rows = rows
      weightBytes = memory.weights
      packedBytes = memory.packed
      activationBytes = memory.activations
      let defaults = TrainingArguments(learningRate: 0, trained: .all, seed: 0)
      workers = [1, 2, 4, 8].map {
        Share(workers: $0, bytesPerWorker: memory.perWorker(of: $0, defaults))
      }
    }
  }

  var architecture: String
  var parts: [Part]
  var parameters: Int
  var layers: Int
  var hiddenSize: Int
  var heads: Int
  var keyValueHeads: Int
  var vocabulary: Int
  var context: Int
  var imageTokens: Int
  /// The cost of an image with the most tiles, in total and in the vision encoder alone.
  var imageGflop: Double?
  var encoderGflop: Double?
  var keyValueBytesPerToken: Int
  var hasTokenizer: Bool
  var generation: Generation
  var training: Training

  init(
    _ outline: ModelOutline, generation: Generation, training: Training, hasTokenizer: Bool
  ) {
    let text = outline.text
    architecture = outline.architecture
    parts = outline.partSizes.map {
      Part(name: "\($0.part)", tensors: $0.tensors, parameters: $0.parameters)
    }
    parameters = outline.parameterCount
    let encoder = outline.config.classifier?.encoder
    layers = encoder?.layerCount ?? text.layerCount
    hiddenSize = encoder?.hiddenSize ?? text.hiddenSize
    heads = encoder?.headCount ?? text.headCount
    keyValueHeads = text.keyValueHeadCount
    vocabulary = text.vocabularySize
    context = text.contextLength
    imageTokens = outline.imageTokens
    imageGflop = outline.seesImages ? outline.costMax.forward() / 1e9 : nil
    encoderGflop = outline.seesImages ? outline.costMax.tower / 1e9 : nil
    keyValueBytesPerToken =
      outline.keyValueBytes(
        sequences: 1, positions: 64, limits: GenerationLimits(pageRows: 64)) / 64
    self.generation = generation
    self.training = training
    self.hasTokenizer = hasTokenizer
  }

  var text: String {
    let sizes = textTable(
      ["part", "tensors", "parameters"],
      parts.map { [$0.name, "\($0.tensors)", "\($0.parameters)"] }
        + [["all", "\(parts.reduce(0) { $0 + $1.tensors })", "\(parameters)"]])
    guard vocabulary > 0 else {
      return """
        \(architecture), a classifier
        \(layers) layers, hidden size \(hiddenSize), \(short(imageGflop ?? 0)) GFLOP per image

        \(sizes)
        """
    }
    let plan = textTable(
      ["inference", "MiB"],
      [
        ["weights", mebibytes(generation.weightBytes)],
        ["KV cache", mebibytes(generation.keyValueBytes)],
        ["activations", mebibytes(generation.activationBytes)],
        ["image features", mebibytes(generation.featureBytes)],
        ["all", mebibytes(generation.totalBytes)],
      ])
    let shares = textTable(
      ["workers", "MiB per worker"],
      training.workers.map { ["\($0.workers)", mebibytes($0.bytesPerWorker)] })
    let work = imageGflop.map {
      "\nup to \(short($0)) GFLOP per image, \(short(encoderGflop ?? 0)) in the vision encoder"
    }
    return """
      \(architecture)
      \(layers) layers, hidden size \(hiddenSize), \(heads) heads (\(keyValueHeads) KV heads)
      vocabulary \(vocabulary), context \(context), \(imageTokens) tokens per image\(work ?? "")
      \(keyValueBytesPerToken) bytes of KV cache per token
      tokenizer: \(hasTokenizer ? "present" : "none")

      \(sizes)

      \(generation.batch) requests of \(generation.context) tokens:

      \(plan)

      Training \(training.trained): each worker holds \(mebibytes(training.weightBytes)) MiB of \
      weights, \(mebibytes(training.packedBytes)) MiB of packed copies of frozen matrices and \
      \(mebibytes(training.activationBytes)) MiB of activations for \(training.rows) tokens. \
      With gradients and AdamW state:

      \(shares)
      """
  }

  private func mebibytes(_ bytes: Int) -> String { short(Double(bytes) / 0x1p20) }
}
