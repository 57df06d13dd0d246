extension Scene {
  /// The only object that matches `reference`; nil if none or several do.
  public func object(_ reference: Reference) -> SceneObject? {
    objects.filter(reference.matches).only
  }

  /// The true answer; nil if the question's premise is false (the object is missing or its name is
  /// not unique, or there is no sign).
  public func answer(to query: Query) -> Answer? {
    let named = query.arguments.compactMap(objects(namedBy:))
    // The objects that the question is about.
    let found = named.first ?? objects
    let one = found.only
    var signs: [Sign] { found.compactMap(\.form.sign) }
    var directions: [Direction] { query.arguments.flatMap(\.directions) }
    var pair: (SceneObject, SceneObject)? {
      guard let one, let other = named[1].only, one != other else { return nil }
      return (one, other)
    }

    switch query.kind {
    case .sceneName: return .scene(kind)
    case .sceneIs: return Answer(query.arguments == [.scene(kind)])
    case .ground: return .ground(kind)
    case .describe: return .description(self)
    case .objectOfColour: return one.map { .form($0.form) }
    case .objectAt: return Answer(naming: found)
    case .exists: return Answer(!found.isEmpty)
    case .colourOf, .colourAt, .signColour: return one.map { .colour($0.colour) }
    case .sizeOf: return one.map { .size($0.size) }
    case .describeObject: return one.map { .objectAndPlace($0) }
    case .whereIs: return one.map { .place($0.place) }
    case .rowOf: return one.map { .row($0.place.row) }
    case .columnOf: return one.map { .column($0.place.column) }
    case .countAll, .countColour, .countShape, .countSize: return .number(found.count)
    case .isRelated: return pair.map { Answer($0.isPlaced(directions[0], of: $1)) }
    case .sideOf:
      guard let (one, other) = pair else { return nil }
      return directions.first { one.isPlaced($0, of: other) }.map { .direction($0) }
    case .neighbour:
      guard let one else { return nil }
      return Answer(naming: one.place.neighbour(directions[0]).map(objects(at:)) ?? [])
    case .extreme: return extreme(directions[0])
    case .touches: return pair.map { Answer(toucher(of: $0) == $1) }
    case .touchedBy: return one.map { toucher(of: $0).map(Answer.object) ?? .nothing }
    case .inside: return one.map { content(of: $0).map(Answer.object) ?? .nothing }
    case .anyTouch: return Answer(touching != nil)
    case .moreThan:
      return query.arguments[0] == query.arguments[1] ? nil : Answer(found.count > named[1].count)
    case .sameColour: return pair.map { Answer($0.colour == $1.colour) }
    case .mostCommon: return mostCommonColour.map { .colour($0) }
    case .remaining: return .number(objects.count - found.count)
    case .moved: return one.map { $0.place.neighbour(directions[0]).map(Answer.place) ?? .outside }
    case .readAt: return one?.form.sign.map { .form(.sign($0)) }
    case .readColour: return signs.only.map { .form(.sign($0)) }
    case .letterOrDigit: return signs.only.map { $0.isDigit ? .digit : .letter }
    case .countSigns: return .number(signs.count)
    }
  }

  /// Nil for an argument that does not name objects.
  private func objects(namedBy argument: Argument) -> [SceneObject]? {
    switch argument {
    case .reference(let reference): objects.filter(reference.matches)
    case .place(let place): objects(at: place)
    case .colour(let colour): objects.filter { $0.colour == colour }
    case .thing(let colour, let form): objects.filter { $0.colour == colour && $0.form == form }
    case .shapes(let shape): objects.filter { $0.form == .shape(shape) }
    case .sign(let sign): objects.filter { $0.form == .sign(sign) }
    case .size(let size): objects.filter { $0.size == size }
    case .scene, .relation, .motion, .superlative, .axis: nil
    }
  }

  /// The object that is farther in `direction` than every other; nil if there is none.
  private func extreme(_ direction: Direction) -> Answer? {
    let best = objects.filter { one in
      objects.allSatisfy { other in one == other || one.isPlaced(direction, of: other) }
    }
    return objects.count > 1 && best.count == 1 ? .object(best[0]) : nil
  }

  private var mostCommonColour: Colour? {
    func number(of colour: Colour) -> Int { objects.count { $0.colour == colour } }
    let most = Colour.allCases.map(number).max()
    return Colour.allCases.filter { number(of: $0) == most }.only
  }
}

extension Answer {
  /// Returns nil if there are several objects.
  fileprivate init?(naming objects: [SceneObject]) {
    if objects.count > 1 { return nil }
    self = objects.first.map(Answer.object) ?? .nothing
  }
}

extension Argument {
  fileprivate var directions: [Direction] {
    switch self {
    case .relation(let direction), .motion(let direction), .superlative(let direction): [direction]
    case .axis(let axis): Direction.allCases.filter { $0.axis == axis }
    case .reference, .place, .colour, .thing, .shapes, .sign, .size, .scene: []
    }
  }
}

extension Array {
  /// The only element, or nil unless there is exactly one.
  fileprivate var only: Element? { count == 1 ? first : nil }
}

extension SceneObject {
  /// Whether the object's row or column is in `direction` of the other's; false within one cell.
  func isPlaced(_ direction: Direction, of other: SceneObject) -> Bool {
    let (down, right) = direction.step
    return (place.row - other.place.row) * down + (place.column - other.place.column) * right > 0
  }
}
