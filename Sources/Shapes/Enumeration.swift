package import ComdMessages

extension Scene {
  /// Every answerable query of a kind with its answer, in a fixed order. Only references vary: each
  /// object is called by one of its unique names, drawn with `random`.
  ///
  /// `exists` and `moreThan` have an answer for any colour and form. To avoid pointless questions,
  /// they only ask about combinations of which the scene has at least one.
  package func queries(
    of kind: QuestionKind, using random: inout SeededRandom
  ) -> [(query: Query, answer: Answer)] {
    candidates(of: kind, using: &random).compactMap { arguments in
      let query = Query(kind, arguments)
      return answer(to: query).map { (query, $0) }
    }
  }

  /// The arguments of each query that may have an answer.
  private func candidates(of kind: QuestionKind, using random: inout SeededRandom) -> [[Argument]] {
    switch kind {
    case .sceneName, .ground, .describe, .countAll, .anyTouch, .mostCommon, .countSigns: [[]]
    case .sceneIs: SceneKind.allCases.map { [.scene($0)] }
    case .objectOfColour, .countColour: Colour.allCases.map { [.colour($0)] }
    case .remaining, .readColour, .letterOrDigit: presentColours.map { [.colour($0)] }
    case .objectAt, .colourAt, .readAt: Place.all.map { [.place($0)] }
    case .exists: things.map { [.thing($0, $1)] }
    case .colourOf: Shape.allCases.map { [.form(.shape($0))] }
    case .sizeOf, .describeObject, .whereIs, .rowOf, .columnOf, .touchedBy, .inside:
      names(using: &random).map { [$0] }
    case .countShape: Shape.allCases.map { [.shapes($0)] }
    case .countSize: Size.allCases.map { [.size($0)] }
    case .isRelated:
      namePairs(using: &random).flatMap { one, other in
        Direction.allCases.map { [one, .relation($0), other] }
      }
    case .sideOf:
      namePairs(using: &random).flatMap { one, other in
        Axis.allCases.map { [one, .axis($0), other] }
      }
    case .neighbour:
      names(using: &random).flatMap { one in Direction.allCases.map { [.relation($0), one] } }
    case .extreme: Direction.allCases.map { [.superlative($0)] }
    case .touches: namePairs(using: &random).map { [$0, $1] }
    case .moreThan:
      presentColours.map(Argument.colour).flatMap { one in
        Colour.allCases.map(Argument.colour).flatMap { [[one, $0], [$0, one]] }
      }
    case .sameColour: objects.flatMap { one in objects.map { [.form(one.form), .form($0.form)] } }
    case .moved:
      names(using: &random).flatMap { one in Direction.allCases.map { [one, .motion($0)] } }
    case .signColour: objects.compactMap(\.form.sign).map { [.sign($0)] }
    }
  }

  private var presentColours: [Colour] {
    Colour.allCases.filter { colour in objects.contains { $0.colour == colour } }
  }

  /// Pairs of a colour and a form of which the scene has at least one.
  private var things: [(Colour, Form)] {
    Colour.allCases.flatMap { colour in
      Form.all.compactMap { form in
        objects.contains { $0.colour == colour || $0.form == form } ? (colour, form) : nil
      }
    }
  }

  /// For each object, one of the references that match no other object.
  private func names(using random: inout SeededRandom) -> [Argument] {
    objects.map { one in
      let names = [
        Reference(colour: one.colour, form: one.form), Reference(colour: nil, form: one.form),
        Reference(colour: one.colour, form: nil),
      ].filter { object($0) != nil }
      return .reference(names[random.below(names.count)])
    }
  }

  private func namePairs(using random: inout SeededRandom) -> [(Argument, Argument)] {
    let names = names(using: &random)
    return names.indices.flatMap { one in
      names.indices.compactMap { one == $0 ? nil : (names[one], names[$0]) }
    }
  }
}
