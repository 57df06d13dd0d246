public import Shapes

extension QuestionKind {
  /// Kinds of questions that the student's base model was not trained on: the iterations have to
  /// teach them. Every dimension has some, so that none is mastered before a run begins.
  public static let validation: [QuestionKind] = [
    .sceneIs, .ground, .objectOfColour, .colourAt, .sizeOf, .rowOf, .columnOf, .countSize, .sideOf,
    .extreme, .touchedBy, .inside, .sameColour, .moved, .readColour, .letterOrDigit, .countSigns,
  ]

  /// Kinds that the student's base model was trained on, with scenes given as words.
  public static let read: [QuestionKind] = QuestionKind.allCases.filter { !validation.contains($0) }
}
