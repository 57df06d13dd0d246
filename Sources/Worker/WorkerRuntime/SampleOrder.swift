package import ComdMessages

/// Which samples each virtual rank computes in each step: a pure function of the plan.
///
/// Each epoch reshuffles the samples from the seed. A step takes the next batch, and the last step
/// of an epoch takes the remainder. Each rank takes an equal share of the step's samples.
package struct SampleOrder {
  let samples: Int
  let arguments: TrainingArguments
  /// The epoch for which `order` has been shuffled, or nil before the first batch.
  private var epoch: Int?
  private var order: [Int] = []

  package init(samples: Int, arguments: TrainingArguments) {
    precondition(samples > 0, "at least 1 sample expected")
    self.samples = samples
    self.arguments = arguments
  }

  private var stepsPerEpoch: Int { max(1, arguments.steps(samples: samples) / arguments.epochs) }

  /// The samples of the global batch of `step`, from 0, in the order of the ranks.
  package mutating func batch(step: Int) -> ArraySlice<Int> {
    let wanted = step / stepsPerEpoch
    if wanted != epoch {
      var random = SeededRandom(seed: arguments.seed, "sample order", UInt64(wanted))
      order = random.shuffled(Array(0..<samples))
      epoch = wanted
    }
    let start = min(samples, step % stepsPerEpoch * arguments.batch)
    return order[start..<min(start + arguments.batch, samples)]
  }

  /// The samples that one rank computes in `step`; may be empty if there are fewer samples than
  /// ranks.
  mutating func samples(step: Int, rank: Int) -> ArraySlice<Int> {
    let batch = batch(step: step)
    let first = batch.startIndex + rank * batch.count / arguments.virtualRanks
    let end = batch.startIndex + (rank + 1) * batch.count / arguments.virtualRanks
    return batch[first..<end]
  }
}
