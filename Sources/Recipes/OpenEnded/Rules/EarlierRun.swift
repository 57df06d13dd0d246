public import ComdMessages
public import ComdSharedRules

/// What a finished run has paid for. A run that *grows* from it trains on all of its answers, keeps
/// its validation questions, and asks only for what is new. This is not in the paper.
public struct EarlierRun: Codable, Sendable {
  /// What decides whether another run grows from this one.
  public struct Inputs: Codable, Sendable {
    public var teacher: Digest?
    /// The digests of the user's files; nil if there are none.
    public var prompts: String?
    public var instructions: String?
    /// The number of images in the folder; nil if it is not known.
    public var images: Int?
    public var limit: Int?

    public init(
      teacher: Digest?, prompts: String?, instructions: String?, images: Int?, limit: Int?
    ) {
      self.teacher = teacher
      self.prompts = prompts
      self.instructions = instructions
      self.images = images
      self.limit = limit
    }

    /// Whether these have a higher limit, more images, or other examples.
    public func exceed(_ earlier: Inputs) -> Bool {
      let files = [instructions, earlier.instructions].compactMap(\.self)
      return limit ?? .max > earlier.limit ?? .max || images ?? 0 > earlier.images ?? .max
        || Set(files).count > 1
    }
  }

  public struct Answer: Codable, Sendable {
    public var instruction: Instruction
    public var text: String
    public var isTruncated: Bool
    /// `opening` of the user's example that the instruction was written from.
    var example: String
  }

  public struct Question: Codable, Sendable {
    public var asked: EvaluationQuestion
    /// Whether the augmentor has written it.
    public var isGenerated: Bool
    /// That of the saved student.
    public var answer: String?

    public init(_ asked: EvaluationQuestion, isGenerated: Bool, answer: String?) {
      self.asked = asked
      self.isGenerated = isGenerated
      self.answer = answer
    }
  }

  public var inputs: Inputs
  public private(set) var answers: [Answer]
  public private(set) var validation: [Question]
  /// Those that the answers have taken.
  public var requests = 0
  /// The teacher's trial, and whether its lists were conversations.
  public var lists: ListTrial?
  public var writesConversations: Bool?

  /// - Parameter pool: all of the run's instructions, in the order of their ids.
  public init(
    _ inputs: Inputs, answers: [AnsweredInstruction], to pool: [Instruction], validation: [Question]
  ) {
    var examples: [InstructionID: String] = [:]
    for instruction in pool {
      examples[instruction.id] =
        switch instruction.lineage {
        case .imported: instruction.messages.opening
        case .augmented(let source, _): examples[source]
        }
    }
    self.inputs = inputs
    self.validation = validation
    self.answers = answers.map {
      Answer(
        instruction: $0.instruction, text: $0.answer, isTruncated: $0.isTruncated,
        example: examples[$0.instruction.id] ?? "")
    }
  }

  public var trainingImages: Set<Digest> { Set(answers.lazy.flatMap(\.instruction.images)) }

  /// Without an image that is on both sides on purpose, such as a legend.
  public var validationImages: Set<Digest> {
    Set(validation.lazy.flatMap(\.asked.images)).subtracting(trainingImages)
  }

  public var answersByPrompt: [[Message<Digest>]: Answer] {
    Dictionary(answers.map { ($0.instruction.messages, $0) }) { first, _ in first }
  }

  /// Removes the answers and the questions about these images.
  public mutating func remove(about images: Set<Digest>) {
    answers.removeAll { !images.isDisjoint(with: $0.instruction.images) }
    validation.removeAll { !images.isDisjoint(with: $0.asked.images) }
  }

  /// Removes what was asked for an example that is not among these.
  public mutating func keep(examples: [InstructionDraft]) {
    let wordings = Set(examples.lazy.map(\.instruction.messages.opening))
    answers.removeAll { !wordings.contains($0.example) }
    validation.removeAll { !$0.isGenerated && !wordings.contains($0.asked.messages.opening) }
  }

  /// The first pool of a run that grows: the user's instructions, and then the answered ones that
  /// are not among them. Those descend from the example with their wording, so that they do not
  /// change the mix of the examples.
  public func extending(_ pool: [Instruction]) -> [Instruction] {
    var imported = pool.map(InstructionDraft.init)
    var derived: [InstructionDraft] = []
    var examples = Dictionary(pool.map { ($0.messages.opening, $0.id) }, uniquingKeysWith: min)
    var prompts = Set(pool.lazy.map(\.messages))
    for answer in answers where prompts.insert(answer.instruction.messages).inserted {
      var draft = InstructionDraft(answer.instruction)
      draft.instruction.reference = nil
      if examples[answer.example] == nil, answer.instruction.record != nil {
        imported.append(draft)
        examples[answer.example] = InstructionID(Int64(imported.count))
      } else {
        let source = examples[answer.example] ?? InstructionID(1)
        draft.instruction.lineage = .augmented(from: source, iteration: 0)
        derived.append(draft)
      }
    }
    return Pools(imported: imported + derived).cache
  }
}

extension [Message<Digest>] {
  /// The text of the user's first message.
  public var opening: String { first { $0.role == .user }?.text ?? "" }
}

extension Pools {
  /// Two passes over these images. In the first pool, those that already have written instructions
  /// follow both passes over the others.
  func twoPasses(over images: [Digest], iteration: Int) -> [Digest] {
    let written = iteration == 0 ? Set(cache[imported.count...].flatMap(\.images)) : []
    let new = images.filter { !written.contains($0) }
    let old = images.filter(written.contains)
    return new + new + old + old
  }
}
