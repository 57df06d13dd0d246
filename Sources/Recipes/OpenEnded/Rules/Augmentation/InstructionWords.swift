import ComdData

/// The words by which an instruction is told from the rest of a reply, mostly in English, German,
/// French, Spanish and Chinese. A question mark is enough in any language.
enum InstructionWords {
  static let itemLabels = set(
    "new question q instruction example for item frage pregunta 问 题")
  static let questionLabels = set(
    "new question q instruction final frage pregunta вопрос 问 題 問")
  /// What follows these labels is no new instruction.
  static let otherLabels = set(
    """
    answer answers a example original note explanation skill antwort beispiel réponse exemple
    respuesta ejemplo 答 例
    """)

  static let answerLabels = ["Answer:", "Antwort:", "Réponse :", "Réponse:", "Respuesta:", "答案："]

  static let interrogatives = set(
    """
    what which who whose where when why how is are does do wie wo welche welcher welches wer warum
    quel quelle combien où pourquoi qué cuál cuántos cuántas dónde
    """)
  static let imperatives = set(
    """
    describe explain count name identify list tell give state compare find locate read transcribe
    write summarize provide answer reply respond determine estimate classify choose select pick say
    caption detail analyze discuss outline infer specify indicate use keep be please true point
    translate extract suggest assess imagine beschreibe beschreiben erkläre zähle nenne antworte gib
    décris décrivez explique expliquez compte comptez réponds répondez donne donnez describa explica
    cuenta responde nombra identifica 请 描 说 解 数 用
    """)
  static let statementOpeners = set(
    """
    the there this these that it i we a an yes no none each all they unfortunately der die das es
    ich diese le la les il je ces el los las hay estas lo 这 我 图
    я это на к вот извините
    """)

  static let skipMarks = phrases(
    """
    n a, na, not applicable, not possible, not suitable, no suitable, skip, skipped, none,
    nicht zutreffend, nicht anwendbar, non applicable, sans objet, no aplica, no aplicable, 不适用
    """)
  static let chatterOpenings = phrases(
    """
    sure, certainly, of course, okay, ok, alright, absolutely, great, hmm, wait, sorry, here is,
    here are, here s, here you, below are, let me, let s, i hope, i ll, i will, i need, i m sorry,
    i am sorry, hope this, feel free, please let, please upload, please provide the image, gerne,
    hier ist, hier sind, voici, bien sûr, claro, aquí tienes, 好的, 当然, 以下是, 希望
    """)
  static let chatterPhrases = phrases(
    """
    would you like me, would you like more, would you like another, else would you like,
    do you want me, do you want more, want me to, can i help, can i assist, let me know,
    anything else i, anything else you, shall i, should i, could i ask, can i ask, need more,
    you upload, you please upload, you share the image, you provide the image, you provide another,
    you have in mind, kind of questions, type of questions, you clarify, you please clarify,
    the user wants, the user asks, möchten sie, möchtest du, souhaitez vous, te gustaría, 需要我
    """)

  private static func set(_ list: String) -> Set<String> { Set(words(of: list)) }

  private static func phrases(_ list: String) -> [[String]] {
    list.split(separator: ",").map { words(of: String($0)) }
  }
}

extension Array where Element: Equatable {
  /// Where `run` first occurs. Unlike the standard library's search, this is specialized, which
  /// matters for the many phrases that are looked up in every line of a reply.
  func firstIndex(ofRun run: [Element]) -> Int? {
    indices.first { self[$0] == run.first && self[$0...].starts(with: run) }
  }
}
