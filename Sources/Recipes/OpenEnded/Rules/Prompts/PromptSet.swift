public import ComdChat
import ComdData
public import ComdMessages
public import ComdSharedRules

/// The prompt templates: all text sent to the models apart from the instructions themselves.
///
/// The paper does not publish its prompts; these are the project's own, and each can be overridden.
public struct PromptSet: Hashable, Codable, Sendable {
  /// `P` of eq. 2. May be empty.
  public var system: String
  private var isSystemBuiltIn: Bool
  public var judge: PromptTemplate
  public var preference: PromptTemplate
  public var augmentor: PromptTemplate
  public var augmentorList: PromptTemplate
  public var pairList: PromptTemplate
  /// Nil if the user has replaced `pairList`, but not this. The built-in prompt must not take the
  /// place of theirs.
  public var conversation: PromptTemplate?
  public var answerList: PromptTemplate
  public var bootstrap: PromptTemplate
  /// Captioning instructions; never empty.
  public var captions: [String]
  /// Descriptions of task types; a type without one is described by its name.
  public var tasks: [InstructionType: String]

  /// Uses the preset's texts, except for those given.
  ///
  /// - Throws: `PromptError` if a text is invalid for its role.
  public init(replacing texts: [PromptRole: String] = [:], preset: MethodPreset = .standard)
    throws(PromptError)
  {
    func text(_ role: PromptRole) -> String { texts[role] ?? defaultPrompt(role, preset: preset) }
    isSystemBuiltIn = texts[.system] == nil
    system = trimmed(text(.system))
    judge = try PromptTemplate(text(.judge), role: .judge)
    try checkScale(text(.judge))
    preference = try PromptTemplate(text(.preference), role: .preference)
    augmentor = try PromptTemplate(text(.augmentor), role: .augmentor)
    augmentorList = try PromptTemplate(text(.augmentorList), role: .augmentorList)
    pairList = try PromptTemplate(text(.pairList), role: .pairList)
    if texts[.pairList] == nil || texts[.conversation] != nil {
      conversation = try PromptTemplate(text(.conversation), role: .conversation)
    }
    answerList = try PromptTemplate(text(.answerList), role: .answerList)
    bootstrap = try PromptTemplate(text(.bootstrap), role: .bootstrap)
    captions = lines(of: text(.captions)).map(\.text)
    guard !captions.isEmpty else { throw .empty(.captions) }
    tasks = [:]
    for line in lines(of: text(.tasks)) {
      let fields = line.text.split(separator: ":", maxSplits: 1).map(trimmed)
      guard fields.count == 2, !fields.contains("") else {
        throw .taskLine(line.number, line.text)
      }
      tasks[InstructionType(fields[0])] = fields[1]
    }
  }
}

extension PromptSet {
  /// The system prompt for a model. The built-in one is only for built-in chat templates: a model's
  /// own template, here or behind an endpoint, has the default that the model was trained with.
  public func system(in template: ChatTemplate) -> String {
    let hasOwn =
      template.name == ChatTemplate.ownName || [.messages, .transformers].contains(template)
    return hasOwn && isSystemBuiltIn ? "" : system
  }

  /// Builds the prompt for an answer: `T(V_k, X_k)` and `S(V_k, X_k)` of eq. 5.
  /// The messages' own system prompt takes the place of `system`.
  public func answer(_ messages: [Message<Digest>], in template: ChatTemplate) -> Prompt {
    template.prompt(messages, system: system(in: template))
  }

  /// A prompt of one user message, with images between two texts if the template allows that.
  private func prompt(
    _ before: String, _ images: [Digest], _ after: String, in template: ChatTemplate
  ) -> Prompt {
    let texts = [before, after].filter { !$0.isEmpty }
    var message = Message.user(texts.joined(separator: "\n\n"), images: images)
    if !before.isEmpty, !images.isEmpty, template.keepsImagePositions {
      message = .user(before, images: images, placement: .afterQuestion)
      if !after.isEmpty { message.parts.append(.text(after)) }
    }
    return answer([message], in: template)
  }

  /// Builds the judge's prompt for one order of the answers: for both scores (eq. 5), or for a
  /// preference.
  ///
  /// The built-in scoring prompt has its static text first, then the image and question, and the
  /// answers last, to maximize prefix cache hits. The prompt's `Delimiters` are removed from the
  /// answers.
  public func judgement(
    of question: String, images: [Digest], teacher: String, student: String,
    order: PresentationOrder, scores: ScoreSource = .expected,
    in template: ChatTemplate
  ) -> Prompt {
    let asked = scores == .preference ? preference : judge
    let answers = (order == .teacherFirst ? [teacher, student] : [student, teacher])
      .map(Delimiters(of: asked).removed)
    let (preamble, rest) = asked.filled([
      .question: question, .firstAnswer: trimmed(answers[0]), .secondAnswer: trimmed(answers[1]),
    ])
    return prompt(preamble, images, rest, in: template)
  }

  /// Builds the augmentor's prompt for new instructions: same task type, different content.
  ///
  /// - Source: Li et al. 2023, section 3.3.3.
  public func newInstructions(_ request: AugmentorRequest, in template: ChatTemplate) -> Prompt {
    let text: (preamble: String, rest: String)
    if let turns = request.turns, let conversation {
      text = conversation.filled([.questions: numberedList(of: turns.map(\.marked))])
    } else if !request.includesAnswers, request.sources.count == 1,
      let source = request.sources.first
    {
      let task = tasks[source.type] ?? source.type.name
      text = augmentor.filled([.question: source.text, .task: task])
    } else {
      let list = request.includesAnswers ? pairList : augmentorList
      text = list.filled([.questions: numberedList(of: request.sources.map(\.text))])
    }
    return prompt(text.preamble, request.images, text.rest, in: template)
  }

  /// Builds the teacher's prompt for the answers to several questions about one image.
  public func answers(to list: QuestionList, in template: ChatTemplate) -> Prompt {
    let (preamble, rest) = answerList.filled([
      .questions: numberedList(of: list.questions.map(\.text))
    ])
    return prompt(preamble, list.questions[0].images, rest, in: template)
  }

  private func numberedList(of texts: [String]) -> String {
    zip(1..., texts).map { number, text in
      "\(number). " + text.split(whereSeparator: \.isNewline).joined(separator: " ")
    }.joined(separator: "\n")
  }

  /// The augmentor's prompts without a source instruction.
  func augmentorWording(for type: InstructionType) -> String {
    let single = augmentor.filled([.question: "", .task: tasks[type] ?? type.name])
    let list = augmentorList.filled([.questions: ""])
    return [single.preamble, single.rest, list.preamble, list.rest].joined(separator: "\n")
  }

  /// The task type of an image's first instruction `turn`: the types take turns, sorted by name.
  public func instructionType(ofTurn turn: Int) -> InstructionType {
    tasks.isEmpty ? .conversation : tasks.keys.sorted()[turn % tasks.count]
  }

  /// Builds the teacher's prompt for first instruction `turn` (from 0) about an image.
  public func firstInstruction(about image: Digest, turn: Int, in template: ChatTemplate) -> Prompt
  {
    let (preamble, rest) = bootstrapText(for: instructionType(ofTurn: turn))
    return prompt(preamble, [image], rest, in: template)
  }

  /// The request for a first instruction: the text before the image, and the text after it.
  func bootstrapText(for type: InstructionType) -> (String, String) {
    bootstrap.filled([.task: tasks[type] ?? type.name])
  }

  /// Turns an image-caption pair into a single-turn conversation for projector pretraining: a
  /// random captioning instruction, with the caption as its answer.
  ///
  /// - Parameter seed: `Seeds.captionInstruction` of the pair; also determines the image's
  ///   position.
  /// - Source: Li et al. 2023, section 3.2, in the form of eq. 1 and 2.
  public func turn(captioned pair: CaptionPair, seed: UInt64) -> Turn<Digest> {
    var random = SeededRandom(seed: seed)
    let question = captions[random.below(captions.count)]
    let placement = drawnPlacement(seed: random.next())
    return Turn(
      prompt: [.user(question, images: [pair.image], placement: placement)],
      answer: trimmed(pair.caption))
  }
}

/// Lines that are not blank, trimmed, with line numbers from 1.
private func lines(of text: String) -> [(number: Int, text: String)] {
  text.split(omittingEmptySubsequences: false, whereSeparator: \.isNewline).enumerated()
    .map { (number: $0 + 1, text: trimmed($1)) }
    .filter { !$0.text.isEmpty }
}

/// Rejects a judge prompt that says "score from 1 to 5" or "scale of 0 to 100" and never mentions
/// the maximum of `scoreScale`. Its scores would be silently misinterpreted.
private func checkScale(_ prompt: String) throws(PromptError) {
  let words = words(of: prompt)
  if words.contains("\(scoreScale.upperBound)") { return }
  for place in words.indices where ["score", "scores", "scale", "rating"].contains(words[place]) {
    let next = words[place...].prefix(6)
    let numbers = next.compactMap { Int($0) }
    if numbers.count == 2, numbers[0] <= 1, numbers[1] > 2 {
      throw .scale(numbers[0], numbers[1])
    }
  }
}
