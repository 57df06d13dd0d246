/// The answer in a reference reply, if rules can compare other replies with it.
enum ShortAnswer: Sendable {
  /// One of the question's lettered choices.
  case letter(String)
  /// One of the alternatives of a question such as "Is it open or closed?".
  case alternative(String)
  case yesOrNo(Bool)
  /// `counted` is the thing that is counted, if the question names it.
  case number(ParsedReply.Quantity, counted: String?)
  /// The words may also imply a yes or a no, as "The door is closed" does.
  case words(FewWords, isYes: Bool?)
  /// A value that has to be spelled alike.
  case verbatim

  /// Nil if the reply says more than a short answer, so that only a reader can compare it.
  ///
  /// A letter, a yes or a no may have any explanation. Other answers are bare, in bold, or all that
  /// one sentence adds to the question.
  init?(_ reply: ParsedReply, text: String, to question: Question) {
    if let letter = reply.letter(in: text, for: question) {
      self = .letter(letter)
    } else if let alternative = reply.alternative(for: question), reply.sentences <= 2 {
      self = .alternative(alternative)
    } else if let isYes = reply.statedPolarity {
      self = .yesOrNo(isYes)
    } else if let words = FewWords(reply, to: question), words.isWholeAnswer {
      let counted = reply.countedThing(in: question)
      if words.isNumber,
        let quantity = reply.quantity(counting: counted, for: question)
      {
        self = .number(quantity, counted: counted)
      } else if words.onlyRepeatsQuestion, let isYes = reply.polarity(for: question) {
        self = .yesOrNo(isYes)
      } else {
        self = .words(words, isYes: reply.polarity(for: question))
      }
    } else {
      return nil
    }
  }
}

extension ParsedReply {
  /// The number of sentences that say anything.
  var sentences: Int {
    Set(statement.filter { $0.terms.contains(where: \.isMeaningful) }.map(\.sentence)).count
  }

  /// The letter that a reply names, or that of the only choice whose words it has.
  func letter(in text: String, for question: Question) -> String? {
    guard let choices = question.choices else { return nil }
    if let letter = chosenLetter(in: text, choices: choices) { return letter }
    let said = firstSentence.flatMap(\.terms).filter(\.isMeaningful).texts
    let named = zip(letters, choices).filter { _, choice in
      let words = ParsedReply(choice, to: question).meaning.texts
      return !words.isEmpty && said.contains(words)
    }
    return named.count == 1 && !said.contains(Term.negation.text) ? named[0].0 : nil
  }

  /// The question's noun that follows the reply's number, or else the question's first noun.
  func countedThing(in question: Question) -> String? {
    let nouns = question.terms.filter { $0.role == .content }.texts
    let following = firstSentence.flatMap(\.terms).drop { $0.role != .number }.prefix(
      while: \.isNominal)
    return following.texts.first(where: nouns.contains) ?? nouns.first
  }
}
