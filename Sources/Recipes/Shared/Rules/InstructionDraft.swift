public import ComdMessages

/// An instruction that has no id yet.
public struct InstructionDraft: Hashable, Codable, Sendable {
  /// Its id is 0.
  public var instruction: Instruction

  public init(images: [Digest], text: String, type: InstructionType, lineage: Lineage) {
    instruction = Instruction(
      id: InstructionID(0), images: images, text: text, type: type, lineage: lineage)
  }

  public init(
    messages: [Message<Digest>], reference: String? = nil, type: InstructionType, lineage: Lineage
  ) {
    instruction = Instruction(
      id: InstructionID(0), messages: messages, type: type, lineage: lineage)
    instruction.reference = reference
  }

  public init(_ instruction: Instruction) {
    self.instruction = instruction
    self.instruction.id = InstructionID(0)
  }

  public var images: [Digest] { instruction.images }
  public var text: String { instruction.text }
}
