import ArgumentParser
import Comd
import ComdBasics
import ComdMessages
import ComdSharedSteps
import ComdTransformer
import CommandLineTool

struct PlanTraining: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "plan",
    abstract:
      "Estimate training memory and network traffic per worker, and the cost of a worker failure.",
    discussion: """
      Shows the coordinator's sharding plans for equally fast workers; each value is the maximum \
      over all workers. For activations and other memory, see `comd model info --train`.

      Example:
        comd-dev plan --parameters 6738415616 --workers 1,2,4,8,16 --gigabits 10
        comd-dev plan --model models/llava-7b --workers 8 --optimizer-replicas 3
      """)

  @Option(help: "The number of trainable parameters.")
  var parameters: Int?
  @Option(help: "A Hugging Face folder (config.json is enough) or GGUF file to train in full.")
  var model: String?
  @Option(help: "Worker counts, separated by commas.")
  var workers = NumberList([1, 2, 4, 8, 16, 32, 64])
  @Option(help: "Same as the setting `virtual_ranks`.")
  var virtualRanks = 64
  @Option(help: "Same as the setting `optimizer_replicas`; 0 for all.")
  var optimizerReplicas = 2
  @Option(help: "Same as the setting `gradient_dtype`: f32 or bf16.")
  var gradientDtype = FloatFormat.f32
  @Option(help: "Each worker's network bandwidth per direction, in Gbit/s.")
  var gigabits = 10.0
  @OptionGroup var facts: FactOptions

  func validate() throws {
    if (parameters == nil) == (model == nil) {
      throw ValidationError("Pass either --parameters or --model.")
    }
    if let parameters { try require("--parameters", parameters, in: 1...1_000_000_000_000) }
    if let model { try requireModel("--model", model) }
    for count in workers.numbers { try require("--workers", count, in: 1...1_024) }
    try require("--virtual-ranks", virtualRanks, in: 1...1_024)
    try require("--optimizer-replicas", optimizerReplicas, in: 0...1_024)
    if gigabits <= 0 || !gigabits.isFinite {
      throw ValidationError("--gigabits takes a number above 0; \(gigabits) given")
    }
  }

  func run() throws {
    if facts.json {
      try printJSON(try costs().map { Plan($0, gigabits: gigabits) })
    } else {
      printFact(try tables())
    }
  }

  func tables() throws -> String { costTables(try costs(), gigabits: gigabits) }

  private func costs() throws -> [ExchangeCost] {
    let trained =
      try parameters
      ?? ModelOutline(ModelSource.path(of: model ?? "", weights: false, terminal)).parameterCount
    return workers.numbers.map {
      ExchangeCost(
        parameters: trained, members: Int($0), virtualRanks: virtualRanks,
        replicaCount: optimizerReplicas, gradientFormat: gradientDtype)
    }
  }

  private struct Plan: Encodable {
    var parameters: Int
    var workers: Int
    var ranks: Int
    var weightBytes: Int
    var gradientBytes: Int
    var momentBytes: Int
    var sumBytes: Int
    var bytes: Int
    var sentBytes: Int
    var trafficExcess: Double
    var sendingSeconds: Double
    var lossMovedBytes: Int?
    var lossSteps: Int?
    var joinMovedBytes: Int
    var joinSteps: Int
    var fatalPairs: Double

    init(_ cost: ExchangeCost, gigabits: Double) {
      parameters = cost.parameters
      workers = cost.members
      ranks = cost.ranksMax
      weightBytes = cost.memory.weights
      gradientBytes = cost.memory.gradients
      momentBytes = cost.memory.moments
      sumBytes = cost.memory.sums
      bytes = cost.memory.all
      sentBytes = cost.sentBytes
      trafficExcess = cost.excess
      sendingSeconds = seconds(cost.sentBytes, gigabits: gigabits)
      lossMovedBytes = cost.loss?.bytes
      lossSteps = cost.loss?.steps
      joinMovedBytes = cost.join.bytes
      joinSteps = cost.join.steps
      fatalPairs = cost.fatalPairs
    }
  }
}

private func seconds(_ bytes: Int, gigabits: Double) -> Double {
  Double(bytes) * 8 / (gigabits * 1e9)
}

/// Three tables: memory, traffic, and the cost of losing or adding a worker.
private func costTables(_ costs: [ExchangeCost], gigabits: Double) -> String {
  func size(_ bytes: Int) -> String { short(Double(bytes) / 0x1p20) }
  let memory = markdownTable(
    ["workers", "ranks", "weights", "gradients", "moments", "sums", "total, MiB per worker"],
    costs.map {
      [
        "\($0.members)", "\($0.ranksMax)", size($0.memory.weights), size($0.memory.gradients),
        size($0.memory.moments), size($0.memory.sums), size($0.memory.all),
      ]
    })
  let traffic = markdownTable(
    [
      "workers", "sent, MiB per worker and step", "above the minimum",
      "s at \(short(gigabits)) Gbit/s",
    ],
    costs.map {
      [
        "\($0.members)", size($0.sentBytes), "\(Int(($0.excess * 100).rounded())) %",
        short(seconds($0.sentBytes, gigabits: gigabits)),
      ]
    })
  let changes = markdownTable(
    [
      "workers", "failure: moments moved, MiB", "in steps", "join: weights, MiB",
      "moments moved, MiB", "in steps", "double failures that roll back",
    ],
    costs.map {
      [
        "\($0.members)", $0.loss.map { size($0.bytes) } ?? "rollback to checkpoint",
        $0.loss.map { "\($0.steps)" } ?? "", size($0.memory.weights), size($0.join.bytes),
        "\($0.join.steps)", "\(Int(($0.fatalPairs * 100).rounded())) %",
      ]
    })
  return [memory, traffic, changes].joined(separator: "\n\n")
}

private func markdownTable(_ head: [String], _ rows: [[String]]) -> String {
  ([head, head.map { _ in "---:" }] + rows)
    .map { "| " + $0.joined(separator: " | ") + " |" }.joined(separator: "\n")
}
