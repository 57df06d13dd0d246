package import ComdSettings
import ComdSharedRules

/// What a recipe decides about the steps of a task that it shares with others: how the images are
/// divided, and how a classifier is fitted. The defaults are those of `TaskRecipe`.
package struct TaskParameters: Sendable {
  // MARK: The plan

  /// Whether the run is planned for `distillTaskActively`.
  package var selectsBeforeTraining: Bool
  /// Whether the plan has all of the run's iterations and requests. Otherwise it has the first
  /// iteration, and the recipe may go on until the teacher has answered every image.
  package var hasFixedSize = true
  /// The requests that the plan divides, given the folder's images, the requests that the limit
  /// leaves, and the size of the validation set if that is decided.
  package var firstRequests: @Sendable (_ images: Int, _ limit: Int, _ validation: Int?) -> Int = {
    _, limit, _ in limit
  }
  /// The size of the validation set if the user names none; nil for the usual size.
  package var validationSize: @Sendable (_ images: Int, _ limit: Int) -> Int? = { _, _ in nil }
  /// The images from which later iterations select; nil for the number that the method implies.
  package var candidateCount: Int?
  /// How many random names of the folder are kept in memory; nil for all.
  package var sampledNames: Int?
  /// Whether the student finally answers every image of the folder, also those that the plan
  /// excludes from training.
  package var predictsAllImages = false
  /// Whether the run ends by printing the verdict. If not, the verdict's remarks about the teacher
  /// are logged, and there are no warnings that the plan is too small for a good one.
  package var printsVerdict = true

  // MARK: A classifier

  /// Whether the encoder that was to select images is kept even if it has selected none.
  package var keepsSelectingEncoder = false
  /// Whether that encoder may lose its last layers, if it is nearly as accurate without them.
  package var searchesDepth = true
  /// Whether the class names overrule the teacher after a review has favored them.
  package var mayFollowClassNames = true
  /// The heads' logits are scaled by 1 + this × the fraction of the examples that were selected.
  package var sharpeningGain = 0.0
  /// The fewest images in the folder for which early exits are fitted.
  package var exitImagesMin = 0
  /// The accuracy that early exits may lose, as a fraction.
  package var exitLossMax = 0.003

  package init(_ settings: RunSettings) {
    let method = settings.method
    selectsBeforeTraining =
      settings.classifier != nil && method.iterations > 1 && method.selection == .margin
  }
}
