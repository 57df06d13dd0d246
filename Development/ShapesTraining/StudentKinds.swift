public import ComdShapes

extension QuestionKind {
  /// Question kinds that the student's base model was not trained on, so only a run's iterations
  /// cover them. Every dimension has some, so that none is saturated before a run begins.
  public static let unseen: [QuestionKind] = [
    .sceneIs, .ground, .objectOfColour, .colourAt, .sizeOf, .rowOf, .columnOf, .countSize, .sideOf,
    .extreme, .touchedBy, .inside, .sameColour, .moved, .readColour, .letterOrDigit, .countSigns,
  ]

  /// Kinds that the student's base model was trained on, with scenes given as words.
  public static let read: [QuestionKind] = QuestionKind.allCases.filter { !unseen.contains($0) }
}
