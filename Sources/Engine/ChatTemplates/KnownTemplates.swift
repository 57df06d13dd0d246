import Domain

extension ConversationTemplate {
  /// All templates, in the order in which error messages list them.
  public static let all = [vicunaV1, vicunaV1Stop, chatML, llama2, plain]

  public static var names: [String] { all.map(\.name) }

  /// The template of this name, or nil.
  public static func named(_ name: String) -> ConversationTemplate? {
    all.first { $0.name == name }
  }

  /// `<s>P USER: Q ASSISTANT: A</s>USER: …`: what Vicuna 1.1 and LLaVA were tuned on.
  ///
  /// These models have no token after an instruction; ` ASSISTANT:` ends it. Use `vicuna_v1_stop`
  /// for a student that is to learn the paper's form.
  public static let vicunaV1 = ConversationTemplate(
    name: "vicuna_v1", stop: "</s>", opening: [.control("<s>")],
    system: Frame(before: [], after: [.text(" ")]), question: [.text("USER: ")],
    questionEnd: [.text(" ASSISTANT:")], answerLead: " ", answerTail: "",
    nextTurn: [])

  /// As `vicuna_v1`, but with `<STOP>` after each instruction, too, as in the paper's figure 3.
  public static let vicunaV1Stop = ConversationTemplate(
    name: "vicuna_v1_stop", stop: "</s>", opening: [.control("<s>")],
    system: Frame(before: [], after: [.text(" ")]), question: [.text("USER: ")],
    questionEnd: [.control("</s>"), .text("ASSISTANT:")], answerLead: " ",
    answerTail: "", nextTurn: [])

  /// `<|im_start|>user\nQ<|im_end|>\n<|im_start|>assistant\nA<|im_end|>\n`: SmolLM2, Qwen2.
  public static let chatML = ConversationTemplate(
    name: "chatml", stop: "<|im_end|>", opening: [],
    system: Frame(
      before: [.control("<|im_start|>"), .text("system\n")],
      after: [.control("<|im_end|>"), .text("\n")]),
    question: [.control("<|im_start|>"), .text("user\n")],
    questionEnd: [
      .control("<|im_end|>"), .text("\n"), .control("<|im_start|>"), .text("assistant\n"),
    ],
    answerLead: "", answerTail: "", nextTurn: [.text("\n")])

  /// `<s>[INST] <<SYS>>\nP\n<</SYS>>\n\nQ [/INST] A </s><s>[INST] …`: Llama 2 Chat.
  public static let llama2 = ConversationTemplate(
    name: "llama_2", stop: "</s>", opening: [.control("<s>"), .text("[INST] ")],
    system: Frame(before: [.text("<<SYS>>\n")], after: [.text("\n<</SYS>>\n\n")]),
    question: [], questionEnd: [.text(" [/INST]")], answerLead: " ",
    answerTail: " ", nextTurn: [.control("<s>"), .text("[INST] ")])

  /// For servers that format dialogues themselves: each control token names who speaks next.
  public static let messages = ConversationTemplate(
    name: "messages", stop: "end", opening: [],
    system: Frame(before: [.control("system")], after: []), question: [.control("user")],
    picturesFirst: Frame(), picturesLast: Frame(), questionEnd: [], answerLead: "", answerTail: "",
    nextTurn: [])

  /// `V Q</s>A</s>` and nothing else: eq. 2 bare, for models too small to read a system text.
  public static let plain = ConversationTemplate(
    name: "plain", stop: "</s>", opening: [], system: nil, question: [], picturesFirst: Frame(),
    picturesLast: Frame(),
    questionEnd: [.control("</s>")], answerLead: "", answerTail: "", nextTurn: [])
}
