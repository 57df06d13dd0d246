import ComdMessages

/// A question of an evaluation set.
public struct WorldQuestion: Hashable, Sendable {
  public var scene: Scene
  public var exercise: Exercise

  public init(scene: Scene, exercise: Exercise) {
    self.scene = scene
    self.exercise = exercise
  }
}

/// `count` questions of each kind, each about a new scene of the split.
public func evaluationQuestions(
  from split: Split, perKind count: Int, kinds: [QuestionKind] = QuestionKind.allCases,
  seed: UInt64
) -> [WorldQuestion] {
  var random = SeededRandom(seed: seed, "examination")
  return kinds.flatMap { kind in
    var items: [WorldQuestion] = []
    while items.count < count {
      let scene = Scene.sample(from: split, using: &random)
      if let exercise = scene.exercise(of: kind, using: &random) {
        items.append(WorldQuestion(scene: scene, exercise: exercise))
      }
    }
    return items
  }
}
