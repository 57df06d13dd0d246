public import ComdMessages
public import ComdSharedRules

/// The records of an instruction file, divided into instructions and `UserExample`s.
public struct ReadInstructions: Sendable {
  /// The instructions that can be asked as they are. They include the opening of each example that
  /// is about its own images.
  public private(set) var drafts: [InstructionDraft] = []
  /// How many answers were given for no particular image, and so are of no use.
  public private(set) var ignoredAnswers = 0

  private let isJSON: Bool
  private var aboutOwnImages: [UserExample] = []
  private var general: [UserExample] = []
  /// The records that name no image, each with its positions in `drafts`.
  private var imageless: [(drafts: Range<Int>, followUps: [Message<Digest>])] = []
  private var hasImagesOrAnswers = false

  public init(isJSON: Bool) { self.isJSON = isJSON }

  /// Without repetitions.
  public var examples: [UserExample] {
    var seen: Set<[Message<Digest>]> = []
    return (aboutOwnImages + general).filter {
      seen.insert($0.opening.instruction.messages + $0.followUps).inserted
    }
  }

  public var hasExamplesForEveryImage: Bool { general.contains { $0.scope == .everyImage } }

  /// Whether some records name no image, and may be meant for the user's images. In JSON, they are
  /// not if the file is a dataset, with images or answers: its text-only records are meant as such.
  public var hasQuestionsForAnyImage: Bool { !imageless.isEmpty && !(isJSON && hasImagesOrAnswers) }

  /// Adds the instructions of one record.
  ///
  /// - Parameter followUps: the turns after the last one, which the teacher has to answer in turn.
  public mutating func add(
    _ record: [InstructionDraft], followedBy followUps: [Message<Digest>], isForEveryImage: Bool
  ) {
    guard let last = record.last else { return }
    if isForEveryImage { return addGeneral(record, followUps, scope: .everyImage) }
    let hasImages =
      record.contains { !$0.images.isEmpty } || followUps.contains { !$0.images.isEmpty }
    if hasImages || record.contains(where: { $0.instruction.reference != nil }) {
      hasImagesOrAnswers = true
    }
    if !hasImages { imageless.append((drafts.count..<drafts.count + record.count, followUps)) }
    drafts += record
    if !followUps.isEmpty {
      aboutOwnImages.append(UserExample(last, followUps: followUps, scope: .ownImages))
    }
  }

  /// Turns the records that name no image into examples for any image.
  public mutating func askAboutAnyImage() {
    for record in imageless {
      addGeneral(Array(drafts[record.drafts]), record.followUps, scope: .anyImage)
    }
    let moved = Set(imageless.flatMap(\.drafts))
    drafts = drafts.indices.filter { !moved.contains($0) }.map { drafts[$0] }
    aboutOwnImages.removeAll {
      $0.opening.images.isEmpty && $0.followUps.allSatisfy(\.images.isEmpty)
    }
    imageless = []
  }

  /// Keeps only the user's turns, and puts a placeholder for the image into the first.
  private mutating func addGeneral(
    _ record: [InstructionDraft], _ followUps: [Message<Digest>], scope: UserExample.Scope
  ) {
    ignoredAnswers += record.count { $0.instruction.reference != nil }
    let instructions = record.map(\.instruction)
    for (index, instruction) in instructions.enumerated() {
      let next = instructions.dropFirst(index + 1).first
      if next?.messages.starts(with: instruction.messages) == true { continue }
      var turns = instruction.messages.filter { $0.role == .user } + (next == nil ? followUps : [])
      turns[0].parts.insert(.image(UserExample.placeholder), at: 0)
      let opening = InstructionDraft(
        messages: instruction.messages.filter { $0.role == .system } + [turns[0]],
        type: instruction.type, lineage: instruction.lineage)
      general.append(UserExample(opening, followUps: Array(turns.dropFirst()), scope: scope))
    }
  }
}
