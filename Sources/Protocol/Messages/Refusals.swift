/// Whether a reply declines to answer, such as "I'm sorry, but I can't help with that", or says
/// that the model has got no image. "I can't see a dog" is an answer.
///
/// It recognizes short replies in English, German, French, Spanish and Chinese.
public func isRefusal(_ reply: String) -> Bool {
  guard reply.utf8.count <= 700 else { return false }
  let all = wordsBySentence(of: reply)
  // Thanks or an apology may come first.
  let sentences = all.prefix(2)
  let words = all.flatMap(\.self)
  if sentences.contains(where: lacksImage) { return true }
  // As in "…, but he wears a hat", unlike "…, but I can describe the scene".
  func answersAfterAll(_ rest: ArraySlice<Substring>) -> Bool {
    let next = rest.drop { !RefusalWords.contrasts.contains($0) }.dropFirst().first
    return next.map { !RefusalWords.offers.contains($0) } ?? false
  }
  let courtesy = sentences.first.flatMap { $0.first?.hasPrefix("thank") == true ? $0.count : nil }
  if let rest = afterEnglishRefusal(words.dropFirst(courtesy ?? 0)) {
    return !answersAfterAll(rest)
  }
  guard let refusal = sentences.first(where: declinesInAnotherLanguage) else { return false }
  return !answersAfterAll(refusal.drop { !RefusalWords.otherVerbs.contains($0) })
}

/// The runs of letters in each sentence, in lower case and without apostrophes.
private func wordsBySentence(of text: String) -> [[Substring]] {
  func endsSentence(_ scalar: Unicode.Scalar) -> Bool {
    switch scalar {
    case ".", "!", "?", "\n", "。", "！", "？": true
    default: false
    }
  }
  func isLetter(_ scalar: Unicode.Scalar) -> Bool {
    scalar.isASCII
      ? ("a"..."z").contains(scalar)
      : scalar.properties.isAlphabetic || scalar.properties.isGraphemeExtend
  }
  let plain = Array(text.lowercased().unicodeScalars).filter { $0 != "'" && $0 != "’" }
  return plain.split(whereSeparator: endsSentence).map { sentence in
    sentence.split { !isLetter($0) }.map { String(String.UnicodeScalarView($0))[...] }
  }
}

/// The words after an opening such as "I'm sorry, but I can't help"; nil if there is none.
private func afterEnglishRefusal(_ words: ArraySlice<Substring>) -> ArraySlice<Substring>? {
  let subject = words.prefix(while: RefusalWords.apologies.contains)
  let modal = words.dropFirst(subject.count).prefix {
    RefusalWords.negations.contains($0) || RefusalWords.modals.contains($0)
  }
  let rest = words.dropFirst(subject.count + modal.count)
  guard subject.contains(where: RefusalWords.speakers.contains), let verb = rest.first else {
    return nil
  }
  let isNegated = modal.contains(where: RefusalWords.negations.contains)
  return verb == "decline" || isNegated && RefusalWords.verbs.contains(verb) ? rest : nil
}

private func declinesInAnotherLanguage(_ sentence: [Substring]) -> Bool {
  let isUnable = RefusalWords.inabilities.contains { $0.allSatisfy(sentence.contains) }
  if isUnable, sentence.contains(where: RefusalWords.otherVerbs.contains) { return true }
  // Chinese has no spaces, so each of these "words" is a clause.
  return sentence.prefix(3).contains { clause in
    clause.first?.isASCII == false
      && ["我无法", "我不能", "恕我", "我没办法"].contains { clause.contains($0) }
      && RefusalWords.chineseVerbs.contains { clause.contains($0) }
  }
}

/// As in "I don't see an image in your message", but not in "I don't see a picture on the wall".
private func lacksImage(_ sentence: [Substring]) -> Bool {
  if let clause = sentence.first(where: { $0.first?.isASCII == false && $0.contains("图") }) {
    return RefusalWords.chineseMissingImages.contains { clause.hasSuffix($0) }
  }
  guard let noun = sentence.firstIndex(where: RefusalWords.images.contains) else { return false }
  let before = sentence[..<noun].reversed().drop(while: RefusalWords.determiners.contains)
  let after = sentence[(noun + 1)...]
  guard let previous = before.first else { return false }
  let isDenied =
    RefusalWords.absences.contains(previous)
    || RefusalWords.perceptions.contains(previous)
      && before.prefix(4).contains(where: RefusalWords.negations.contains)
  let isAboutRequest = after.prefix(3).contains(where: RefusalWords.attachments.contains)
  let isFirstPerson = before.contains(where: RefusalWords.speakers.contains)
  return isDenied
    && (isAboutRequest || isFirstPerson && after.allSatisfy { $0 == "here" || $0 == "sehen" })
}

private enum RefusalWords {
  static let apologies = set(
    """
    i im id am sorry apologize apologies my but unfortunately afraid as an a ai language model will
    really very so text based only assistant must have to would rather respectfully however
    """)
  static let negations = set("cant cannot not wont unable dont ne no")
  static let modals = set("can able be to do feel going allowed permitted directly")
  static let verbs = set(
    """
    help assist comply fulfill provide identify analyze process answer describe view share that this
    transcribe interpret disclose engage create generate write continue discuss comment comfortable
    """)
  static let contrasts = set("but however aber mais pero")
  /// After a contrast, these begin an offer of other help.
  static let offers = set("i id im if you please feel ich wenn je si puedo")

  static let inabilities = [
    "ich kann nicht", "ich kann keine", "ich darf nicht", "je ne peux", "je ne suis mesure",
    "no puedo",
  ].map { $0.split(separator: " ") }
  static let otherVerbs = set(
    """
    helfen weiterhelfen beantworten identifizieren analysieren erstellen unterstützen aider répondre
    identifier analyser fournir ayudar ayudarte ayudarle responder identificar analizar proporcionar
    """)
  static let chineseVerbs = set("帮 协助 回答 提供 识别 满足 处理 查看 生成")

  static let images = set(
    "image images picture pictures photo photos bild bilder dimage dimages imagen imágenes")
  static let determiners = set("a an any the your this attached uploaded actual l la ninguna pas")
  static let absences = set("no kein keine aucune")
  static let perceptions = set("see view access receive received attach attached vois voir veo ver")
  static let attachments = set(
    """
    attached provided uploaded included shared received your you message conversation yet
    angehängt hochgeladen nachricht jointe votre adjunta mensaje
    """)
  static let speakers = set("i im id ich je veo puedo")
  static let chineseMissingImages = set("没有看到图片 没有看到任何图片 看不到图片 看不到任何图片 没有收到图片 没有上传图片")

  private static func set(_ words: String) -> Set<Substring> {
    Set(words.split(whereSeparator: \.isWhitespace))
  }
}
