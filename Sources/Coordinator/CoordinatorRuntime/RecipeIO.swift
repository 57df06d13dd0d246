package import Distillation
package import Domain
package import Logging
package import Store

/// The files that a `Recipe` needs and leaves. The coordinator is handed one, and does not know
/// which.
package protocol RecipeIO: Sendable {
  /// Files that must not change once the run has started, besides those that every run has.
  var pinnedFiles: [InputFiles] { get }

  /// Takes what this run keeps of an earlier one, besides its results. The run has not started.
  func inherit(from earlier: String, into store: RunStore) throws
  /// Reads the user's data as the first pool and the validation set.
  func readPool(_ preparation: Preparation, for models: PromptedModels) throws -> ImportedPool
  /// The run's recipe, once the pool has been read, by this process or an earlier one.
  func recipe(in store: RunStore) throws -> any Recipe
  /// What performs the phase `probing` of an iteration; nil if the recipe has no such phase.
  func prober(
    _ preparation: Preparation, of input: RunInput, iteration: Int, _ examples: [ClassifierExample]
  )
    throws -> (any Prober)?
  /// Adds the recipe's own results to a report.
  func complete(_ report: inout RunReport, of input: RunInput, from store: RunStore) throws
  /// Writes the recipe's own files into the folder of a finished run.
  ///
  /// - Parameter isRerun: the run had finished before this process started.
  /// - Returns: further files for the student's folder, by name.
  func finish(
    _ report: RunReport, of input: RunInput, in store: RunStore, isRerun: Bool, log: Logger
  )
    throws -> [String: [UInt8]]
}

/// An image with the teacher's answer or a label, and the probability of each choice if known.
package typealias ClassifierExample = (image: Digest, answer: String, probabilities: [Float])

/// Chooses a classifier's encoder and fits its heads. It is called until it has all the features
/// that it needs, and may remember what it has computed from them.
package protocol Prober {
  /// - Parameter failed: the images whose features no worker could compute.
  mutating func advance(without failed: Set<Digest>) throws -> ProbeStep
}

package enum ProbeStep {
  case needs(FeatureJobs)
  /// The teacher is to answer these of the `RequestPlan`'s candidates first.
  case selected([Int])
  /// The classifier is stored. Its encoder may be fine-tuned on these samples.
  case fitted(Digest, [TrainingSample])
}

/// The user's data as instructions, and the records that cannot be used.
package struct ImportedPool {
  var instructions: [Instruction]
  /// The validation set, which no student is trained on.
  var validation: [InstructionDraft]
  /// The file or folder that was read, and its number of records.
  var source: (path: String, records: Int)
  var skipped: SkippedRecords
  /// The later iterations, if the recipe has planned them itself.
  var plan: RequestPlan?

  package init(
    _ instructions: [Instruction], validation: [InstructionDraft],
    source: (path: String, records: Int), skipped: SkippedRecords, plan: RequestPlan? = nil
  ) {
    (self.instructions, self.validation) = (instructions, validation)
    (self.source, self.skipped, self.plan) = (source, skipped, plan)
  }
}
