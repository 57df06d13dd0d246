import ComdWorkerRuntime
public import ComdDomain
import ComdPromptEncoding
public import ComdTransformer

/// The input of each step of a training run, for reproducing it with other software: samples as
/// token ids, in the order of the virtual ranks, and the learning rate.
public struct StepListing {
  public struct Sample: Hashable, Sendable {
    /// An image appears as the model's image token, once.
    public var tokens: [Int32]
    /// (tokens): whether the token counts towards the loss.
    public var mask: [Bool]
  }

  /// The sequences of each sample.
  private let inputs: [[Sample]]
  private var order: SampleOrder
  private let schedule: LearningRateSchedule

  public init(_ plan: TrainingPlan, samples: [TrainingSample], model: Model) throws {
    let encoder = try PromptEncoder(model)
    inputs = try samples.map { sample in
      let read = try encoder.read(sample)
      let sequences = read.branches.isEmpty ? [read.prefix] : read.branches.map { read.prefix + $0 }
      return sequences.map { segments in
        Sample(
          tokens: segments.map { segment in
            switch segment.segment {
            case .token(let token): token
            case .image: model.imageToken ?? -1
            }
          }, mask: segments.map(\.trained))
      }
    }
    order = SampleOrder(samples: samples.count, arguments: plan.arguments)
    schedule = LearningRateSchedule(
      base: plan.arguments.learningRate, warmupRatio: plan.arguments.warmupRatio,
      stepsTotal: plan.stepsTotal)
  }

  public mutating func samples(step: Int) -> [Sample] {
    order.batch(step: step).flatMap { inputs[$0] }
  }

  public func learningRate(step: Int) -> Double { schedule.rate(step: step) }
}
