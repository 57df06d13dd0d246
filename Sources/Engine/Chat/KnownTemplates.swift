import ComdMessages

extension ChatTemplate {
  /// All templates, in the order in which error messages list them.
  public static let all = [vicunaV1, vicunaV1Stop, chatML, llama2, plain]

  public static var names: [String] { all.map(\.name) }

  /// The template of this name, or nil.
  public static func named(_ name: String) -> ChatTemplate? {
    all.first { $0.name == name }
  }

  /// `<s>P USER: Q ASSISTANT: A</s>USER: …`: the template of Vicuna 1.1 and LLaVA.
  ///
  /// These models have no stop token after an instruction; ` ASSISTANT:` ends it. Use
  /// `vicuna_v1_stop` to train a student on the paper's format.
  public static let vicunaV1 = ChatTemplate(
    name: "vicuna_v1", stop: "</s>", opening: [.special("<s>")],
    system: Frame(before: [], after: [.text(" ")]), question: [.text("USER: ")],
    questionEnd: [.text(" ASSISTANT:")], answerLead: " ", answerTail: "",
    nextTurn: [])

  /// This is `vicuna_v1` with `<STOP>` after each instruction, too, as in the paper's figure 3.
  public static let vicunaV1Stop = ChatTemplate(
    name: "vicuna_v1_stop", stop: "</s>", opening: [.special("<s>")],
    system: Frame(before: [], after: [.text(" ")]), question: [.text("USER: ")],
    questionEnd: [.special("</s>"), .text("ASSISTANT:")], answerLead: " ",
    answerTail: "", nextTurn: [])

  /// `<|im_start|>user\nQ<|im_end|>\n<|im_start|>assistant\nA<|im_end|>\n`: SmolLM2, Qwen2.
  public static let chatML = ChatTemplate(
    name: "chatml", stop: "<|im_end|>", opening: [],
    system: Frame(
      before: [.special("<|im_start|>"), .text("system\n")],
      after: [.special("<|im_end|>"), .text("\n")]),
    question: [.special("<|im_start|>"), .text("user\n")],
    questionEnd: [
      .special("<|im_end|>"), .text("\n"), .special("<|im_start|>"), .text("assistant\n"),
    ],
    answerLead: "", answerTail: "", nextTurn: [.text("\n")])

  /// `<s>[INST] <<SYS>>\nP\n<</SYS>>\n\nQ [/INST] A </s><s>[INST] …`: Llama 2 Chat.
  public static let llama2 = ChatTemplate(
    name: "llama_2", stop: "</s>", opening: [.special("<s>"), .text("[INST] ")],
    system: Frame(before: [.text("<<SYS>>\n")], after: [.text("\n<</SYS>>\n\n")]),
    question: [], questionEnd: [.text(" [/INST]")], answerLead: " ",
    answerTail: " ", nextTurn: [.special("<s>"), .text("[INST] ")])

  /// For endpoints that apply their own chat template: each special token marks the next role.
  public static let messages = ChatTemplate(
    name: "messages", stop: "end", opening: [],
    system: Frame(before: [.special("system")], after: []), question: [.special("user")],
    imagesFirst: Frame(), imagesLast: Frame(), questionEnd: [],
    earlierQuestionEnd: [.special("assistant")], answerLead: "", answerTail: "", nextTurn: [])

  /// For the PyTorch engine, which applies the model's own template. Unlike an endpoint, it scores
  /// choices, and continues an answer that has begun.
  public static let transformers = ChatTemplate(
    name: "transformers", stop: "end", opening: [],
    system: Frame(before: [.special("system")], after: []), question: [.special("user")],
    imagesFirst: Frame(), imagesLast: Frame(), questionEnd: [.special("assistant")],
    answerLead: "", answerTail: "", nextTurn: [])

  /// `V Q</s>A</s>` and nothing else: bare eq. 2, for models too small to use a system prompt.
  public static let plain = ChatTemplate(
    name: "plain", stop: "</s>", opening: [], system: nil, question: [], imagesFirst: Frame(),
    imagesLast: Frame(),
    questionEnd: [.special("</s>")], answerLead: "", answerTail: "", nextTurn: [])
}
