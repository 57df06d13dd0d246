import ComdFormats
import ComdKernels
public import ComdMessages
public import ComdSettings
import ComdSharedRules
public import ComdTransformer

/// The memory that a run needs on each worker, in bytes, computed from the models' configs.
public struct WorkerMemory: Encodable, Hashable, Sendable {
  /// For one prompt at a time (`least`), and for the largest batch (`most`).
  public struct Generation: Encodable, Hashable, Sendable {
    public var least: Int
    public var most: Int
  }

  /// Nil if the teacher is an OpenAI-compatible endpoint.
  public var teacher: Generation?
  public var student: Generation
  /// For the most memory-intensive training run, by the number of workers that share its state.
  public var training: [Int: Int]

  /// - Parameter rows: the length of the longest sample, in tokens.
  /// - Throws: `FormatError` for a config that cannot be read.
  public init(_ settings: RunSettings, rows: Int, workers: [Int]) throws {
    let compute = try Compute()
    func generation(_ model: ModelSettings) throws -> Generation {
      let outline = try ModelOutline(model.path, model.precision)
      func memory(_ limits: GenerationLimits) -> Int {
        outline.generationMemory(limits, on: compute).total
      }
      let context = min(outline.text.contextLength, rows + 2 * settings.maxTokens.answer)
      return Generation(
        least: memory(outline.limits(batch: 1, context: context)),
        most: memory(GenerationLimits()))
    }
    teacher =
      settings.endpoints[.teacher] == nil ? try generation(settings.models.teacher) : nil
    student = try generation(settings.models.student)
    let outline = try ModelOutline(settings.models.student.path)
    let recipes =
      (settings.hasPretraining ? [settings.pretrain] : [])
      + (settings.method.iterations > 0 ? [settings.finetune] : [])
    let needs = recipes.map { arguments in
      outline.trainingMemory(
        arguments.trained, rows: max(rows, Trainer.standardRowsPerPass),
        gradientCheckpointing: arguments.gradientCheckpointing,
        adapters: arguments.adapters, precision: settings.models.student.precision, on: compute)
    }
    training = Dictionary(
      uniqueKeysWithValues: workers.map { count in
        (count, zip(needs, recipes).map { $0.perWorker(of: count, $1) }.max() ?? 0)
      })
  }
}

extension TrainingMemory {
  /// The peak memory per worker, in bytes, with `workers` workers. Each holds the full weights and
  /// gradients; only the optimizer state is sharded.
  public func perWorker(of workers: Int, _ arguments: TrainingArguments) -> Int {
    let exchange = ExchangeCost(
      parameters: max(1, trainedWeights / 4), members: workers,
      virtualRanks: arguments.virtualRanks,
      replicaCount: arguments.optimizerReplicas,
      gradientFormat: arguments.gradientFormat
    ).memory
    // The program, its tokenizers and leftover generation buffers; measured with SmolLM2.
    let process = 350 << 20
    return process + weights + packed + activations + gradientScratch + exchange.gradients
      + exchange.moments + exchange.sums
  }
}
