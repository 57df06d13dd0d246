/// A part of a training sample, and whether the model learns to produce it.
public struct TrainingPart: Hashable, Sendable {
  public var part: PromptPart
  /// True if it counts towards the loss: answers and the `<STOP>` after them.
  public var trained: Bool
  public init(_ part: PromptPart, trained: Bool) {
    self.part = part
    self.trained = trained
  }
}

/// One conversation as the student reads it (eq. 2), with its loss mask (eq. 3), or several that
/// begin alike.
public struct TrainingSample: Hashable, Sendable {
  /// What all conversations begin with; the whole of a single one.
  public var parts: [TrainingPart]
  /// How each of them goes on, without seeing the others: questions that are asked one by one about
  /// one image, which is read once.
  public var branches: [[TrainingPart]]
  public init(_ parts: [TrainingPart], branches: [[TrainingPart]] = []) {
    self.parts = parts
    self.branches = branches
  }

  /// What the model reads: the common beginning once.
  public var allParts: [TrainingPart] { parts + branches.joined() }

  /// Each conversation as a whole.
  public var sequences: [[TrainingPart]] {
    branches.isEmpty ? [parts] : branches.map { parts + $0 }
  }
}
