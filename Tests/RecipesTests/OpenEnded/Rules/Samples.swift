import ComdMessages
import ComdOpenEndedRules
import ComdSharedRules

/// A distinct image digest for each number.
func imageDigest(_ number: UInt64) -> Digest { Digest(words: (number, 0, 0, 0)) }

func instruction(
  _ number: Int64, of image: Digest? = imageDigest(1), _ text: String = "What is it?",
  type: InstructionType = .conversation
) -> Instruction {
  Instruction(
    id: InstructionID(number), images: [image].compactMap(\.self), text: text, type: type,
    lineage: .imported(record: "r\(number)", turn: 0))
}

func draft(
  _ text: String, of image: Digest? = imageDigest(1), type: InstructionType = .conversation
) -> InstructionDraft {
  InstructionDraft(
    images: [image].compactMap(\.self), text: text, type: type,
    lineage: .imported(record: text, turn: 0))
}

extension Method {
  init(duplicates: DuplicateRule) {
    self.init()
    self.duplicates = duplicates
  }
}

func scores(_ teacher: Double, _ student: Double) -> ScorePair {
  ScorePair(teacher: teacher, student: student)
}
