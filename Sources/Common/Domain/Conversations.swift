/// A task type. LLaVA defines conversation, detail and complex; others are allowed.
public struct TaskType: Hashable, Comparable, Codable, Sendable, CustomStringConvertible {
  public var name: String
  public init(_ name: String) { self.name = name }
  public static let conversation = TaskType("conversation")
  public static let detail = TaskType("detail")
  public static let complexReasoning = TaskType("complex")
  public static func < (a: TaskType, b: TaskType) -> Bool { a.name < b.name }
  public var description: String { name }
}

/// Where an instruction came from.
public enum Lineage: Hashable, Sendable {
  /// From the imported pool: the record's id in its file and the turn, counted from 0.
  case imported(record: String, turn: Int)
  /// Written by the augmentor from another instruction, in an iteration (from 1).
  case augmented(from: InstructionID, iteration: Int)
}

/// An item of the pools: an instruction about an image, without an answer (eq. 4).
public struct Instruction: Hashable, Sendable {
  public var id: InstructionID
  /// The instruction's images, in order; empty for a text-only instruction.
  public var images: [Digest]
  public var text: String
  public var task: TaskType
  public var lineage: Lineage

  public init(
    id: InstructionID, images: [Digest], text: String, task: TaskType, lineage: Lineage
  ) {
    self.id = id
    self.images = images
    self.text = text
    self.task = task
    self.lineage = lineage
  }
}

/// One turn of a conversation: `(Q_t, A_t)` of eq. 1.
public struct Turn: Hashable, Sendable {
  public var question: String
  public var answer: String
  /// The answer was truncated: generation stopped before its natural end.
  public var isTruncated: Bool
  public init(question: String, answer: String, isTruncated: Bool = false) {
    self.question = question
    self.answer = answer
    self.isTruncated = isTruncated
  }
}

/// Whether the images come before or after the first question: the two cases of eq. 2.
public enum ImagePlacement: Hashable, Sendable { case beforeQuestion, afterQuestion }

/// A single- or multi-turn conversation about an image: `(V_i, C_i)` of eq. 1.
public struct Conversation: Hashable, Sendable {
  /// In prompt order.
  public var images: [Digest]
  public var placement: ImagePlacement
  public var turns: [Turn]
  public init(images: [Digest], placement: ImagePlacement, turns: [Turn]) {
    self.images = images
    self.placement = placement
    self.turns = turns
  }
}

/// An image and its caption: training data for projector pretraining.
public struct CaptionPair: Hashable, Sendable {
  public var image: Digest
  public var caption: String
  public init(image: Digest, caption: String) {
    self.image = image
    self.caption = caption
  }
}
