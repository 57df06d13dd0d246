/// How VLMEvalKit words a benchmark's questions for a model family. Small models lose several
/// points of accuracy under another wording than the one they were trained on.
///
/// - Source: `build_prompt` of VLMEvalKit's datasets and models (Duan et al. 2024).
public enum PromptStyle: String, Hashable, Sendable, CaseIterable {
  /// The benchmark's own prompt: for Qwen3-VL, Gemma 3, endpoints and unknown models.
  case standard
  /// For LLaVA and InternVL.
  case llava = "LLaVA"
  case smolVLM = "SmolVLM"

  /// - Parameter modelType: `model_type` of `config.json`; nil if it is unknown.
  public init(modelType: String?) {
    switch modelType {
    case "llava", "llava_next", "internvl": self = .llava
    case "idefics3", "smolvlm": self = .smolVLM
    default: self = .standard
    }
  }
}

/// A question as one model family is asked it.
public struct BenchmarkPrompt: Hashable, Sendable {
  public var text: String
  /// Prefilled at the start of the reply, such as `Answer:`; nil if the model starts the reply.
  public var answerPrefix: String?
}

extension EvaluationItem {
  /// The prompt for a model family. A user's own question is the same for all.
  public func prompt(_ style: PromptStyle) -> BenchmarkPrompt {
    guard let source else { return BenchmarkPrompt(text: question) }
    guard case .choice(_, let choices) = expected else {
      return BenchmarkPrompt(text: shortAnswerPrompt(source, style))
    }
    let hint = source.hint.isEmpty ? "" : "Hint: \(source.hint)\n"
    let asked = "Question: \(source.question)\n"
    switch style {
    case .standard:
      return BenchmarkPrompt(
        text: withChoices(hint + asked + "Options:", choices)
          + "\nPlease select the correct answer from the options above. \n")
    case .llava:
      let isChinese = question.unicodeScalars.contains { (0x4E00...0x9FFF).contains($0.value) }
      return BenchmarkPrompt(
        text: isChinese ? question.replacing(letterRequest, with: "\n请直接回答选项字母。") : question)
    case .smolVLM:
      let start = source.benchmark == .mmBench ? asked + hint : hint + asked
      let article = source.benchmark == .mmBench ? "a" : "the"
      return BenchmarkPrompt(
        text: withChoices(start + "Choices:", choices) + "\nAnswer with \(article) letter.",
        answerPrefix: "Answer:")
    }
  }

  private func shortAnswerPrompt(_ source: BenchmarkQuestion, _ style: PromptStyle) -> String {
    let benchmark = source.benchmark
    guard benchmark.metric != nil || benchmark.isYesNo else { return question }
    var text = source.hint.isEmpty ? source.question : source.hint + "\n" + source.question
    if benchmark == .amber { text += "\nPlease answer yes or no." }
    if !benchmark.isYesNo, benchmark != .ocrBench { text += shortRequest }
    guard style == .smolVLM else { return text }
    switch benchmark {
    case .mme, .ocrVQA, .infoVQA, .ocrBench: return text + "\nGive a very brief answer."
    case .hallusionBench: return text + "\nAnswer yes or no."
    default: return text
    }
  }
}

extension EvaluationSet {
  /// Where the prompts for a model differ from VLMEvalKit's, as sentences for the user.
  ///
  /// - Parameter modelType: as for `PromptStyle`.
  public func promptNotes(modelType: String?) -> [String] {
    guard let benchmark = items.first?.source?.benchmark else { return [] }
    let style = PromptStyle(modelType: modelType)
    let hasChoices = items.contains { if case .choice = $0.expected { true } else { false } }
    var notes: [String] = []
    if style == .smolVLM {
      if hasChoices, ![.mmBench, .mmStar, .ai2d, .scienceQA, .seedBench].contains(benchmark) {
        notes.append(
          "asked with VLMEvalKit's prompt for SmolVLM on MMStar and ScienceQA; VLMEvalKit "
            + "uses another prompt for a table of this name")
      }
      if [.textVQA, .chartQA, .docVQA].contains(benchmark) {
        notes.append("asked without the formatting rules that VLMEvalKit adds for SmolVLM")
      }
    }
    if style == .llava, items.contains(where: { $0.question.hasPrefix("Context:") }) {
      notes.append("hints start with `Context:`, as in LLaVA's data; VLMEvalKit omits that word")
    }
    if modelType == "internvl", benchmark.isYesNo && benchmark != .pope || benchmark == .ocrBench {
      notes.append("asked without the request for a short answer that VLMEvalKit adds for InternVL")
    }
    if modelType == "gemma3" || modelType == "internvl" {
      notes.append("VLMEvalKit gives this model family a system prompt of its own; comd does not")
    }
    if items.contains(where: { $0.images.count > 1 || $0.question.contains("<image 1>") }) {
      notes.append(
        "all images of a question precede its text; for some models, VLMEvalKit numbers them or "
          + "puts them where the text refers to them")
    }
    return notes
  }
}
