package import ComdCoordinatorCore
package import ComdMessages
package import ComdSharedRules

/// What a dry run has read before it asks the recipe for its plan.
package struct PlanInputs {
  package let preparation: Preparation
  /// Those that could be opened.
  package let models: PromptedModels
  /// The questions that the teacher answers for the evaluation sets.
  package let benchmarks: [EvaluationQuestion]
}

/// A few of a run's requests, which can be sent before it starts. Their replies are stored in its
/// ledger.
package protocol PreviewSample: Sendable {}

/// What a recipe would do with a run's inputs. A preview shows it.
package struct RecipePlan: Sendable {
  /// The training data as the instructions that a vision-language student would read.
  package var pool: ImportedPool
  /// The file or the folder that they come from.
  var file: String
  /// Those of them that the first iteration trains on.
  var firstIteration: [Instruction]
  /// Whether the run first writes further instructions for that iteration.
  var addsToFirstIteration = false
  /// How many instructions the teacher will write first; nil if there are some already.
  var firstInstructionCount: Int?
  /// Chooses what a preview asks the teacher about, once the models are open.
  var makeSample: @Sendable (RunInputs) throws -> any PreviewSample

  /// The work of each phase; nil if the student's cost cannot be computed.
  package var forecast: [PhaseForecast]?
  /// The most requests to each model, apart from retries.
  package var requests: [ModelRole: Int]
  /// Those of them that have several answers; nil if there are none.
  package var lists: AnswerListForecast?
  /// The words before the number of requests, and a sentence to follow their cost.
  package var requestsLead = "The run sends the teacher up to"
  package var remark: String?

  package init(
    pool: ImportedPool, file: String, firstIteration: [Instruction],
    addsToFirstIteration: Bool = false, firstInstructionCount: Int? = nil,
    makeSample: @escaping @Sendable (RunInputs) throws -> any PreviewSample,
    forecast: [PhaseForecast]? = nil, requests: [ModelRole: Int], lists: AnswerListForecast? = nil,
    requestsLead: String = "The run sends the teacher up to", remark: String? = nil
  ) {
    self.pool = pool
    self.file = file
    self.firstIteration = firstIteration
    self.addsToFirstIteration = addsToFirstIteration
    self.firstInstructionCount = firstInstructionCount
    self.makeSample = makeSample
    self.forecast = forecast
    self.requests = requests
    self.lists = lists
    self.requestsLead = requestsLead
    self.remark = remark
  }
}

/// The requests of a run that have several answers.
package struct AnswerListForecast: Sendable {
  package var lists: Int
  package var answers: Int
  /// Of all lists together, and without their images.
  package var promptTokens: Int
  package var replyTokens: Int

  package init(lists: Int, answers: Int, promptTokens: Int, replyTokens: Int) {
    self.lists = lists
    self.answers = answers
    self.promptTokens = promptTokens
    self.replyTokens = replyTokens
  }

  package var sentence: String {
    "About \(lists) of the requests are lists, with \(answers) answers in all. Besides their "
      + "images, they take about \(thousands(promptTokens)) input and \(thousands(replyTokens)) "
      + "output tokens."
  }

  private func thousands(_ tokens: Int) -> String {
    tokens < 1_000 ? "\(tokens)" : "\((tokens + 500) / 1_000)k"
  }
}
