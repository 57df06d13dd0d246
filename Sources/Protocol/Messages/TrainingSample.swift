/// A segment of a training sample, with its loss mask.
public struct SamplePart: Hashable, Sendable {
  public var part: PromptPart
  /// True if it counts towards the loss: answers and the `<STOP>` after them.
  public var trained: Bool
  public init(_ part: PromptPart, trained: Bool) {
    self.part = part
    self.trained = trained
  }
}

/// One conversation as the student's input (eq. 2) with its loss mask (eq. 3), or several
/// conversations with a shared prefix.
public struct TrainingSample: Hashable, Sendable {
  /// The shared prefix; the whole conversation if there is only one.
  public var parts: [SamplePart]
  /// The continuations, which do not attend to each other: independent single-turn instructions
  /// about one image, which is encoded once.
  public var branches: [[SamplePart]]
  /// Whether it measures the validation loss, and is not trained on.
  public var isValidation = false

  public init(_ parts: [SamplePart], branches: [[SamplePart]] = []) {
    self.parts = parts
    self.branches = branches
  }

  /// The model's input, with the shared prefix included once.
  public var allParts: [SamplePart] { parts + branches.joined() }

  /// Each conversation in full, including the prefix.
  public var sequences: [[SamplePart]] {
    branches.isEmpty ? [parts] : branches.map { parts + $0 }
  }
}
