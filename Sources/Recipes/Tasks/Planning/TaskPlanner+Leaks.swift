import ComdCoordinatorRuntime
import ComdDatasets
import ComdDomain
import ComdTasks

extension TaskPlanner {
  /// Sentences about why the validation set may be too easy, or may not be new to the student.
  ///
  /// - Parameter lookalikes: see `DrawnSplit.lookalikes`.
  func leaks(of split: TaskSplit, lookalikes: Int, after history: TaskHistory) -> [String] {
    if split.validation.isEmpty { return [] }
    let validation = Set(split.validation.map(\.digest))
    let studentSplits = history.studentSplits ?? []
    var reasons: [String] = []
    if studentSplits.contains(where: { reusesSurvivors(of: $0, in: validation) }) {
      reasons.append(
        "the student comes from a run of which validation images were deleted, and is measured "
          + "on the remaining ones. Start from the original student.")
    }
    let selecting = studentSplits.filter { $0.hasSelectedImages == true }
    if selecting.contains(where: { !validation.isSubset(of: $0.validation.map(\.digest)) }) {
      reasons.append(
        "the student has been trained on the difficult images, and is measured on those that "
          + "were left. Start from the original student.")
    }
    if lookalikes > 0 {
      reasons.append(
        "\(lookalikes) validation images look like most others. If they are frames of a few "
          + "sources, use --group-by folder; if they are independent, as forms are, "
          + "--group-by none.")
    }
    if history.studentSplits == nil {
      reasons.append(
        "the student comes from a run that is not beside it, and may have been trained on "
          + "validation images.")
    }
    return reasons.map { "The result may be optimistic: " + $0 }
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
