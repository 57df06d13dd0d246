package import ComdCoordinatorRuntime
import ComdMessages

// The names under which the recipes store a run's inputs and figures for its report.
extension Fact {
  /// The digest of each setting and input file that the run was started with.
  package static let pinned = "pinned"
  static let config = "config_sha256"
  /// The digest of the model in this role.
  static func model(_ role: String) -> String { "model_\(role)" }
  /// Set once the weights of the model with this manifest digest have been checked.
  static func checkedModel(_ digest: Digest) -> String { "checked_\(digest.hex)" }
  static let chatTemplate = "chat_template"

  /// The questions in use from an evaluation set, by its title.
  static func evaluation(_ title: String) -> String { "evaluation_\(title)" }
  /// The `InstructionPlan` of a run without a task.
  package static let instructionPlan = "instruction_plan"
  /// True if `--results-from` has filled the ledger before the run started.
  package static let hasImportedResults = "has_imported_results"
  /// The `EarlierRun` that `--results-from` has named, and the numbers of the instructions whose
  /// answer from it was truncated.
  package static let earlierRun = "earlier_run"
  package static let truncatedEarlierAnswers = "truncated_earlier_answers"
  /// The instruction file's short answers.
  package static let answerKey = "answer_key"
  /// The `ListTrial` of the teacher.
  package static let listTrial = "list_trial"
  /// The digest of the images for which first instructions were last requested.
  package static let bootstrapImages = "bootstrap_images"

  /// The name of the limit that has cost the run training answers or iterations.
  package static let reachedLimit = "reached_limit"

  /// The report's counts of the instructions that the teacher generated.
  package static let firstInstructions = "first_instructions"
  /// The number of pretraining samples.
  static let pairs = "pretraining_pairs"
  /// The images that a student without a training run was fitted on.
  package static func fittedImages(iteration: Int) -> String { "fitted_images_\(iteration)" }
  /// The numbers of the instructions whose answers have passed the filters for a fine-tuning run.
  package static func acceptedAnswers(iteration: Int) -> String { "accepted_answers_\(iteration)" }
  /// The untrained student's answers that have joined those.
  package static func replayedAnswers(iteration: Int) -> String { "replayed_answers_\(iteration)" }
  /// The images about which students get the instructions of `FormCheck`.
  package static let checkedImages = "checked_images"
  /// How many of a fine-tuning run's instructions have an answer. A limit can leave some without.
  package static func answered(iteration: Int) -> String { "answered_\(iteration)" }
  /// The number of truncated teacher answers in the student's training data.
  static func answersTruncated(iteration: Int) -> String { "answers_truncated_\(iteration)" }
  /// The number of the first instruction that an iteration has added as a follow-up.
  package static func firstFollowUp(iteration: Int) -> String { "first_follow_up_\(iteration)" }
  package static func judgeCheck(iteration: Int) -> String { "judge_check_\(iteration)" }
}
