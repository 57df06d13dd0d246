package import Domain

/// Which samples each virtual rank computes in each step: a pure function of the recipe.
///
/// Each epoch reshuffles the samples from the seed. A step takes the next batch, and the last step
/// of an epoch takes the remainder. Each rank takes an equal share of the step's samples.
package struct SampleOrder {
  let samples: Int
  let recipe: TrainingRecipe
  private var epoch = -1
  private var order: [Int] = []

  package init(samples: Int, recipe: TrainingRecipe) {
    precondition(samples > 0, "at least 1 sample expected")
    self.samples = samples
    self.recipe = recipe
  }

  private var stepsPerEpoch: Int { (samples + recipe.batch - 1) / recipe.batch }

  /// The samples of the global batch of `step`, from 0, in the order of the ranks.
  package mutating func batch(step: Int) -> ArraySlice<Int> {
    let wanted = step / stepsPerEpoch
    if wanted != epoch {
      var random = SeededRandom(seed: recipe.seed, "sample order", UInt64(wanted))
      order = random.shuffled(Array(0..<samples))
      epoch = wanted
    }
    let start = step % stepsPerEpoch * recipe.batch
    return order[start..<min(start + recipe.batch, samples)]
  }

  /// The samples that one rank computes in `step`; may be empty if there are fewer samples than
  /// ranks.
  mutating func samples(step: Int, rank: Int) -> ArraySlice<Int> {
    let batch = batch(step: step)
    let first = batch.startIndex + rank * batch.count / recipe.virtualRanks
    let end = batch.startIndex + (rank + 1) * batch.count / recipe.virtualRanks
    return batch[first..<end]
  }
}
