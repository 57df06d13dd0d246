package import ComdCoordinatorCore
import ComdDistillation
package import ComdDomain
import ComdTasks

/// What a dry run has read before it asks the recipe for its plan.
package struct PlanInputs {
  let preparation: Preparation
  /// Those that could be opened.
  let models: PromptedModels
  /// The questions that the teacher answers for the evaluation sets.
  let benchmarks: [EvaluationQuestion]
}

/// What a recipe would do with a run's inputs. A preview shows it.
package struct RecipePlan: Sendable {
  /// What a preview asks the teacher about.
  enum Sample: Sendable {
    case images(TaskSplit)
    /// `list` is the run's first request for instructions with their answers.
    case instructions([InstructionSample.Source], list: AugmentorRequest?)
  }

  /// The training data as the instructions that a vision-language student would read.
  var pool: ImportedPool
  /// The file or the folder that they come from.
  var file: String
  /// Those of them that the first iteration trains on.
  var firstIteration: [Instruction]
  /// Whether the run first writes further instructions for that iteration.
  var addsToFirstIteration = false
  /// How many instructions the teacher will write first; nil if there are some already.
  var firstInstructionCount: Int?
  var sample: Sample

  /// The work of each phase; nil if the student's cost cannot be computed.
  package var forecast: [PhaseForecast]?
  /// The most requests to each model, apart from retries.
  package var requests: [ModelRole: Int]
  /// Those of them that have several answers; nil if there are none.
  package var lists: AnswerListForecast?
  /// The words before the number of requests, and a sentence to follow their cost.
  package var requestsLead = "The run sends the teacher up to"
  package var remark: String?
}
