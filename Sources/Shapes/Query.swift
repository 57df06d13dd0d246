public import ComdMessages

/// How a question names an object: by colour, by form, or by both. At least one is set.
public struct Reference: Hashable, Sendable {
  public var colour: Colour?
  public var form: Form?

  public init(colour: Colour?, form: Form?) {
    precondition(colour != nil || form != nil, "a colour or a form expected")
    self.colour = colour
    self.form = form
  }

  public func matches(_ object: SceneObject) -> Bool {
    (colour == nil || colour == object.colour) && (form == nil || form == object.form)
  }
}

/// The nine image dimensions of SEED-Bench.
/// - Source: Li et al. 2023, table 1.
public enum Dimension: String, CaseIterable, Hashable, Sendable {
  case scene = "scene understanding"
  case identity = "instance identity"
  case attributes = "instance attributes"
  case location = "instance location"
  case counting = "instances counting"
  case spatial = "spatial relation"
  case interaction = "instance interaction"
  case reasoning = "visual reasoning"
  case text = "text understanding"
}

/// The known kinds of questions, in the order of their dimensions.
public enum QuestionKind: Int, CaseIterable, Hashable, Sendable {
  case sceneName, sceneIs, ground, describe
  case objectOfColour, objectAt, exists
  case colourOf, sizeOf, colourAt, describeObject
  case whereIs, rowOf, columnOf
  case countAll, countColour, countShape, countSize
  case isRelated, sideOf, neighbour, extreme
  case touches, touchedBy, inside, anyTouch
  case moreThan, sameColour, mostCommon, remaining, moved
  case readAt, readColour, signColour, letterOrDigit, countSigns

  public var dimension: Dimension {
    switch self {
    case .sceneName, .sceneIs, .ground, .describe: .scene
    case .objectOfColour, .objectAt, .exists: .identity
    case .colourOf, .sizeOf, .colourAt, .describeObject: .attributes
    case .whereIs, .rowOf, .columnOf: .location
    case .countAll, .countColour, .countShape, .countSize: .counting
    case .isRelated, .sideOf, .neighbour, .extreme: .spatial
    case .touches, .touchedBy, .inside, .anyTouch: .interaction
    case .moreThan, .sameColour, .mostCommon, .remaining, .moved: .reasoning
    case .readAt, .readColour, .signColour, .letterOrDigit, .countSigns: .text
    }
  }

  /// LLaVA's three task types: descriptions are `detail`, questions that combine several facts are
  /// `complexReasoning`.
  public var type: InstructionType {
    switch self {
    case .describe, .describeObject: .detail
    case .moreThan, .sameColour, .mostCommon, .remaining, .moved, .neighbour, .extreme:
      .complexReasoning
    case .sceneName, .sceneIs, .ground, .objectOfColour, .objectAt, .exists, .colourOf, .sizeOf,
      .colourAt, .whereIs, .rowOf, .columnOf, .countAll, .countColour, .countShape, .countSize,
      .isRelated, .sideOf, .touches, .touchedBy, .inside, .anyTouch, .readAt, .readColour,
      .signColour, .letterOrDigit, .countSigns:
      .conversation
    }
  }
}

/// What a question asks, independent of its wording.
public struct Query: Hashable, Sendable {
  public let kind: QuestionKind
  public let arguments: [Argument]

  /// - Precondition: the arguments fit the blanks of the kind's wordings, in their order.
  public init(_ kind: QuestionKind, _ arguments: [Argument] = []) {
    self.kind = kind
    self.arguments = arguments
  }
}

/// The content of one blank of a wording.
public enum Argument: Hashable, Sendable {
  case reference(Reference)
  case place(Place)
  case colour(Colour)
  case thing(Colour, Form)
  case shapes(Shape)
  case sign(Sign)
  case size(Size)
  case scene(SceneKind)
  case relation(Direction)
  case motion(Direction)
  case superlative(Direction)
  case axis(Axis)

  /// A reference by form alone: `the circle`.
  public static func form(_ form: Form) -> Self { .reference(Reference(colour: nil, form: form)) }
}
