/// The place where an image was taken.
public enum SceneKind: Int, CaseIterable, Hashable, Sendable {
  case meadow, desert, sea, space

  public var word: String { "\(self)" }

  /// What the ground of this place is made of.
  public var ground: String {
    switch self {
    case .meadow: "grass"
    case .desert: "sand"
    case .sea: "water"
    case .space: "stars"
    }
  }
}

/// Six colours that differ clearly from each other and from every background.
public enum Colour: Int, CaseIterable, Hashable, Sendable {
  case red, green, blue, yellow, white, pink

  public var word: String { "\(self)" }
}

public enum Size: Int, CaseIterable, Hashable, Sendable {
  case small, big

  public var word: String { "\(self)" }
}

public enum Shape: Int, CaseIterable, Hashable, Sendable {
  case circle, square, triangle, cross, diamond

  public var word: String { "\(self)" }

  public var plural: String { self == .cross ? "crosses" : word + "s" }

  /// Whether the shape reaches the middle of each side of its bounding square, so that it can
  /// touch a neighbour there.
  public var touches: Bool { self != .triangle }

  /// Whether a small object fits into a big one of this shape.
  public var holds: Bool { self == .circle || self == .square }
}

/// The letters and digits that images show. The letter A is omitted: it reads like the article.
public enum Sign: String, CaseIterable, Hashable, Sendable {
  case e, h, k, l, t, z
  case two = "2"
  case three = "3"
  case four = "4"
  case five = "5"
  case seven = "7"
  case nine = "9"

  public var word: String { rawValue }
  public var isDigit: Bool { word.allSatisfy(\.isNumber) }
}

/// What an object looks like, apart from colour and size.
public enum Form: Hashable, Sendable {
  case shape(Shape)
  case sign(Sign)

  public static let all: [Form] = Shape.allCases.map(Form.shape) + Sign.allCases.map(Form.sign)

  public var word: String {
    switch self {
    case .shape(let shape): shape.word
    case .sign(let sign): sign.word
    }
  }

  public var sign: Sign? { if case .sign(let sign) = self { sign } else { nil } }
}

/// One of the nine cells of an image.
public struct Place: Hashable, Comparable, Sendable {
  /// 0 at the top, 2 at the bottom.
  public var row: Int
  /// 0 at the left, 2 at the right.
  public var column: Int

  public init(row: Int, column: Int) {
    precondition((0..<3).contains(row) && (0..<3).contains(column), "a cell of 3 by 3 expected")
    self.row = row
    self.column = column
  }

  /// The cells from the top left to the bottom right, row by row.
  public static let all = (0..<9).map { Place(row: $0 / 3, column: $0 % 3) }
  public static let rowWords = ["top", "middle", "bottom"]
  public static let columnWords = ["left", "centre", "right"]

  public var index: Int { row * 3 + column }
  public var words: String { "\(Place.rowWords[row]) \(Place.columnWords[column])" }

  /// The next cell in a direction; nil outside the image.
  public func neighbour(_ direction: Direction) -> Place? {
    let (down, right) = direction.step
    guard (0..<3).contains(row + down), (0..<3).contains(column + right) else { return nil }
    return Place(row: row + down, column: column + right)
  }

  public static func < (a: Place, b: Place) -> Bool { a.index < b.index }
}

public enum Direction: Int, CaseIterable, Hashable, Sendable {
  case left, right, above, below

  /// Rows down and columns to the right.
  var step: (down: Int, right: Int) {
    switch self {
    case .left: (0, -1)
    case .right: (0, 1)
    case .above: (-1, 0)
    case .below: (1, 0)
    }
  }

  public var axis: Axis {
    switch self {
    case .left, .right: .horizontal
    case .above, .below: .vertical
    }
  }

  /// The direction as an answer, such as `left` or `above`.
  public var word: String { "\(self)" }

  /// The direction before a reference, as in `left of the circle`.
  package var relation: String { axis == .horizontal ? word + " of" : word }

  /// The direction of a move, as in `one step up`.
  package var motion: String {
    switch self {
    case .left: "left"
    case .right: "right"
    case .above: "up"
    case .below: "down"
    }
  }

  package var superlative: String {
    switch self {
    case .left: "leftmost"
    case .right: "rightmost"
    case .above: "highest"
    case .below: "lowest"
    }
  }
}

public enum Axis: Int, CaseIterable, Hashable, Sendable {
  case horizontal, vertical

  /// Both directions as a choice before a reference, as in `left or right of the circle`.
  package var choice: String {
    switch self {
    case .horizontal: "left or right of"
    case .vertical: "above or below"
    }
  }
}

/// The words for the counts 0…6.
public let numberWords = ["zero", "one", "two", "three", "four", "five", "six"]
