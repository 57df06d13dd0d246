package import ComdMessages
package import ComdOpenEndedRules
package import ComdSharedRules

/// The user's instructions, and the records that cannot be used.
package struct ImportedPool {
  package var instructions: [Instruction]
  /// The validation set, which no student is trained on.
  package var validation: [InstructionDraft]
  /// The number of records in the file.
  package var records: Int
  package var skipped: SkippedRecords
  /// How many instructions are left out because they repeat an earlier one.
  var repeated = 0
  /// The groups from which the validation set was drawn; nil if there is none.
  package var related: RelatedImages?
  package var examples: [UserExample] = []
  /// If some examples name no image: the images that neither set uses yet, in their order of use.
  package var unusedImages: [Digest]?
  /// The run from which this one grows. Its answers and questions are not among the others.
  package var earlier: EarlierRun?

  package init(
    instructions: [Instruction], validation: [InstructionDraft], records: Int,
    skipped: SkippedRecords, repeated: Int = 0, related: RelatedImages? = nil
  ) {
    self.instructions = instructions
    self.validation = validation
    self.records = records
    self.skipped = skipped
    self.repeated = repeated
    self.related = related
  }
}

extension Preparation {
  package static let imageFolderTitle = "image-folder"
}
