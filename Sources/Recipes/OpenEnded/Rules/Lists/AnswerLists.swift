public import ComdMessages
public import ComdSharedRules

// Several answers about one image in one reply, so that the image is sent and paid for once. The
// teacher either answers given questions (`QuestionList`), or writes the questions too
// (`AugmentorRequest.includesAnswers`), as for LLaVA's data (Liu et al. 2023, section 3). This is
// not in the paper.

/// An instruction with the answer that a list has for it.
public struct ListedAnswer: Hashable, Sendable {
  public var instruction: Instruction
  /// Nil if the reply has no answer for it, or none that can be read for certain.
  public var answer: String?

  public init(_ instruction: Instruction, answer: String?) {
    self.instruction = instruction
    self.answer = answer
  }
}

/// Questions about one image, which the teacher answers in one reply.
public struct QuestionList: Hashable, Sendable {
  /// At least two.
  public var questions: [Instruction]

  /// Its index in its job array.
  public var index: Int { questions[0].id.jobIndex }

  /// Splits the teacher's reply into one entry for each question.
  ///
  /// - Parameter reply: nil if the job failed permanently.
  public func answers(in reply: GenerationResult?) -> [ListedAnswer] {
    let answers = reply.map {
      ComdOpenEndedRules.answers(
        inList: withoutReasoning($0.text) ?? "", to: questions.map(\.text),
        isTruncated: $0.stop.isTruncated)
    }
    return questions.enumerated().map { ListedAnswer($1, answer: answers?[$0]) }
  }
}

extension EvaluationQuestion {
  /// See `Instruction.expectsShortAnswer`.
  public var expectsShortAnswer: Bool { asksForFewWords(text, type: type) }
}

func asksForFewWords(_ text: String, type: InstructionType?) -> Bool {
  type != .detail && type != .complexReasoning
    && !["description", "reasoning"].contains(keywordSkill(of: text))
}

extension Instruction {
  /// Whether a few words are likely to answer it. A description or an explanation is better if it
  /// has a reply to itself.
  public var expectsShortAnswer: Bool { asksForFewWords(text, type: type) }

  /// Whether a list can ask for it, or for an instruction like it, together with the answer. A list
  /// has no room for a system prompt, or for earlier turns.
  public var suitsAnswerList: Bool {
    fitsInList && (explicitMessages?.count ?? 1) == 1 && expectsShortAnswer
  }
}

extension Method {
  /// Whether the teacher gives several answers in one reply.
  public var usesAnswerLists: Bool { answersPerRequest > 1 }

  /// Whether new instructions come with their answers. Those of another augmentor would not be the
  /// teacher's.
  public var writesAnswers: Bool { usesAnswerLists && !hasOwnAugmentor }

  /// The method after the teacher has failed its `ListTrial`.
  public var withoutAnswerLists: Method {
    var method = self
    method.answersPerRequest = 1
    return method
  }

  /// Divides instructions among the requests that answer them.
  ///
  /// - Returns: the positions of each request's instructions, in the order of their first ones.
  public func answerGroups(of instructions: some Sequence<Instruction>) -> [[Int]] {
    var groups: [[Int]] = []
    var openGroup: [Digest: Int] = [:]
    for (position, instruction) in instructions.enumerated() {
      guard usesAnswerLists, instruction.suitsAnswerList else {
        groups.append([position])
        continue
      }
      let image = instruction.images[0]
      if let group = openGroup[image], groups[group].count < answersPerRequest {
        groups[group].append(position)
      } else {
        openGroup[image] = groups.count
        groups.append([position])
      }
    }
    return groups
  }

  /// The number of `questionLists`, but at most `most`. It reads only the instructions it needs.
  public func listCount(of instructions: some Sequence<Instruction>, upTo most: Int) -> Int {
    guard usesAnswerLists else { return 0 }
    var lists = 0
    var questions: [Digest: Int] = [:]
    for instruction in instructions {
      if lists >= most { break }
      guard instruction.suitsAnswerList else { continue }
      let earlier = questions[instruction.images[0], default: 0]
      questions[instruction.images[0]] = earlier + 1
      if earlier % answersPerRequest == 1 { lists += 1 }
    }
    return lists
  }

  /// The lists for those of the instructions that share their image with others, in random order.
  public func questionLists(of instructions: [Instruction]) -> [QuestionList] {
    guard usesAnswerLists else { return [] }
    let lists = answerGroups(of: instructions).filter { $0.count > 1 }.map { group in
      QuestionList(questions: group.map { instructions[$0] })
    }
    var random = SeededRandom(seed: seed, "question lists")
    return random.shuffled(lists)
  }
}
