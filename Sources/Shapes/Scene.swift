import ComdMessages

/// One object in an image.
public struct SceneObject: Hashable, Sendable {
  public var place: Place
  public var size: Size
  public var colour: Colour
  public var form: Form
  /// Whether it is inside the other object of its cell.
  public var isInside: Bool

  public init(place: Place, size: Size, colour: Colour, form: Form, isInside: Bool = false) {
    self.place = place
    self.size = size
    self.colour = colour
    self.form = form
    self.isInside = isInside
  }
}

/// Two objects, by their indices in `Scene.objects`, the smaller index first.
public struct Pair: Hashable, Sendable {
  public var first: Int
  public var second: Int
  public init(_ first: Int, _ second: Int) {
    self.first = first
    self.second = second
  }
}

/// The data split of a scene. It depends only on the scene's content, so no scene can be in two
/// splits.
public enum Split: String, Hashable, Sendable, CaseIterable {
  /// For training the models that a run starts with.
  case building
  /// For the pools and captions of a run: new to teacher and student.
  case run
  /// Only for evaluation.
  case evaluation
}

/// The content of one image.
///
/// Objects are in the order of their cells, an object inside another right after its holder. No two
/// objects share both colour and form, so these two identify an object.
public struct Scene: Hashable, Sendable {
  public var kind: SceneKind
  public var objects: [SceneObject]
  /// At most one pair touches; its cells are adjacent.
  public var touching: Pair?
  /// Shifts every object by less than a pixel; not part of the content.
  public var jitter: UInt16

  public init(kind: SceneKind, objects: [SceneObject], touching: Pair? = nil, jitter: UInt16 = 0) {
    self.kind = kind
    self.objects = objects
    self.touching = touching
    self.jitter = jitter
  }

  /// The objects of a cell: none, one, or a holder and the object inside it.
  public func objects(at place: Place) -> [SceneObject] { objects.filter { $0.place == place } }

  /// The object inside `holder`.
  public func content(of holder: SceneObject) -> SceneObject? {
    holder.isInside ? nil : objects.first { $0.place == holder.place && $0.isInside }
  }

  /// The object that touches `object`.
  public func toucher(of object: SceneObject) -> SceneObject? {
    guard let touching else { return nil }
    if objects[touching.first] == object { return objects[touching.second] }
    if objects[touching.second] == object { return objects[touching.first] }
    return nil
  }

  /// The split of this scene: 1 in 10 scenes is for evaluation, 2 in 10 are for runs.
  public var split: Split {
    var random = SeededRandom(seed: fnv1a(contentCode.utf8))
    switch random.below(10) {
    case 0: return .evaluation
    case 1, 2: return .run
    default: return .building
    }
  }
}

// MARK: - A scene as one line of text

extension Scene {
  /// The content in a canonical form, such as `sea 0bred:circle 4bblue:square 4sred:k! ~0:1`.
  public var contentCode: String {
    var fields = [kind.word]
    for object in objects {
      fields.append(
        "\(object.place.index)\(object.size == .big ? "b" : "s")\(object.colour.word):"
          + object.form.word + (object.isInside ? "!" : ""))
    }
    if let touching { fields.append("~\(touching.first):\(touching.second)") }
    return fields.joined(separator: " ")
  }

  /// The content and the jitter, which together determine the image.
  public var code: String { "\(contentCode) +\(jitter)" }
}
