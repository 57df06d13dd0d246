import ComdCoordinatorRuntime
import ComdData
import ComdMessages
import ComdSharedSteps
import ComdTaskRules

extension TaskPlanner {
  /// Why the validation set may be too easy, or may not be new to the student.
  ///
  /// - Parameter lookalikes: see `DrawnSplit.lookalikes`.
  func leaks(of split: TaskSplit, lookalikes: Int, after history: TaskHistory) -> [Verdict.Leak] {
    if split.validation.isEmpty { return [] }
    let validation = Set(split.validation.map(\.digest))
    let studentSplits = history.studentSplits
    var leaks: [Verdict.Leak] = []
    if studentSplits.contains(where: { reusesSurvivors(of: $0, in: validation) }) {
      leaks.append(.deletedValidationImages)
    }
    let selecting = studentSplits.filter { $0.hasSelectedImages == true }
    if selecting.contains(where: { !validation.isSubset(of: $0.validation.map(\.digest)) }) {
      leaks.append(.selectedTrainingImages)
    }
    if lookalikes > 0 { leaks.append(.lookalikes(images: lookalikes)) }
    if history.hasUnknownTrainingImages { leaks.append(.unknownTrainingImages) }
    return leaks
  }

  /// Whether a validation set has what is left of that of the student's own run. A new random order
  /// does not prevent that, because the others may all have been trained on.
  private func reusesSurvivors(of studentSplit: TaskSplit, in validation: Set<Digest>) -> Bool {
    let dropped = studentSplit.validation.filter { !validation.contains($0.digest) }
    let reusesSome = dropped.count < studentSplit.validation.count
    let images = imageFolder
    func isDeletedOrChanged(_ item: TaskSplit.Item) -> Bool {
      (try? preparation.fileDigests.digest(ofImage: item.name, in: images)) != item.digest
    }
    return reusesSome && dropped.contains(where: isDeletedOrChanged)
  }
}
