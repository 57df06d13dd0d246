import ArgumentParser
import ComdBlobStore
import Comd
import CommandLineTool
import ComdDomain
import Measurements
import ComdStore
import ComdTransformer
import ComdWireFormat
import ComdWorkerRuntime

struct ParityTraining: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "training",
    abstract: "The inputs and losses of each step of a training run, as JSON Lines.",
    discussion: """
      The first line is the config. Each other line is a step: its samples as token ids, with the \
      mask of the tokens that count for the loss, its learning rate, and the loss in the run, if \
      the run has reached the step. A step's loss is the mean over all tokens that count.

      Example:
        comd-dev parity training --dir runs/mine --model models/smollm2 --iteration 0 > steps.jsonl
      """)

  @Option(help: "The run's folder.")
  var dir: String
  @Option(help: "0 for projector pretraining, otherwise the iteration whose fine-tuning is listed.")
  var iteration = 0
  @OptionGroup var model: ModelOptions

  private struct Config: Encodable {
    var steps: Int
    var betas: [Double]
    var epsilon: Double
    var weightDecay: Double
    var maxGradNorm: Double

    /// The names in JSON, which other programs read.
    private enum CodingKeys: String, CodingKey {
      case steps, betas, epsilon, weightDecay
      case maxGradNorm = "clipNorm"
    }
  }
  private struct Step: Encodable {
    struct Sample: Encodable {
      var tokens: [Int32]
      var mask: [Int]
    }
    var step: Int
    var learningRate: Double
    var loss: Double?
    var samples: [Sample]
  }

  func run() throws {
    let view = try RunStore(reading: dir)
    let training = TrainingID(iteration: iteration)
    guard let plan = try view.trainings().first(where: { $0.plan.training == training })?.plan
    else { throw ComdError.failed("\(dir) has not begun \(training)") }
    let losses = try view.losses(of: training)
    let samples = try decodeTrainingSamples(
      view.blobs.read(plan.dataset))
    var listing = try StepListing(plan, samples: samples, model: try Model.load(model.path))
    let arguments = plan.arguments
    try printJSON(
      Config(
        steps: plan.stepsTotal, betas: [arguments.beta1, arguments.beta2],
        epsilon: arguments.epsilon,
        weightDecay: arguments.weightDecay, maxGradNorm: arguments.maxGradNorm))
    for step in 0..<plan.stepsTotal {
      try printJSON(
        Step(
          step: step, learningRate: listing.learningRate(step: step), loss: losses[step],
          samples: listing.samples(step: step).map {
            Step.Sample(tokens: $0.tokens, mask: $0.mask.map { $0 ? 1 : 0 })
          }))
    }
  }
}
