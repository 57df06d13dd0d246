public import Distillation
import Domain
public import Formats
import ChatTemplates

/// The chat template that came with a model.
public struct OwnTemplate {
  private let tokenizer: Tokenizer
  private let vlm: VisionLanguageConfig?

  public init(_ tokenizer: Tokenizer, _ config: ModelConfig) {
    self.tokenizer = tokenizer
    vlm = if case .visionLanguage(let vlm) = config { vlm } else { nil }
  }

  private var placeholder: String? {
    vlm.flatMap { $0.traits.placeholder ?? tokenizer.name(of: $0.imageToken) }
  }

  /// The conversation template that writes the same tokens; nil if the model has no chat template.
  /// - Parameter path: the model, for errors.
  public func conversation(of path: String) throws(FormatError) -> ChatTemplate? {
    guard let source = tokenizer.chatTemplate else { return nil }
    do {
      let template = try JinjaTemplate(source)
      let showsImages = showsImages(template)
      // A template drops content of the wrong kind without an error.
      let takesText =
        (try? render(template, [("user", "Who?")], asParts: false))?.contains("Who?") == true
      return try TemplateProbe(showsImages: showsImages) {
        try render(template, $0, asParts: showsImages || !takesText)
      } split: {
        tokenizer.splitAtSpecialTokens($0).map { $1 ? .special($0) : .text($0) }
      }.template()
    } catch TemplateProbe.Mismatch.noStop where vlm?.architecture == .llava {
      // That of LLaVA-1.5 lacks the end token with which the model was trained.
      return nil
    } catch {
      throw FormatError(
        file: path, subject: "the chat template", problem: .unsupported(found: "\"\(error)\""),
        expected: "one that writes a dialogue of questions and answers",
        remedy: "name a form, in the settings of a run by `conversation:`, elsewhere by "
          + "--conversation: "
          + ChatTemplate.names.joined(separator: ", "))
    }
  }

  /// The chat template for the model after it was tuned in this form, with this system text. Its
  /// own is kept if that was the form: it may know about tools and videos.
  public func afterFineTuning(in form: ChatTemplate, system: String) -> String {
    if form.name == ChatTemplate.ownName, let source = tokenizer.chatTemplate,
      vlm == nil || (try? showsImages(JinjaTemplate(source))) == true
    {
      return form.jinja(system: system, original: source)
    }
    return form.jinja(system: system, placeholder: placeholder ?? "")
  }

  /// False for that of a language model to which a tower was added.
  private func showsImages(_ template: JinjaTemplate) -> Bool {
    let counts = [TemplateProbe.image, ""].map { image in
      try? render(template, [("user", image + "Who?")], asParts: true).count {
        String($0) == TemplateProbe.image
      }
    }
    return counts == [1, 0]
  }

  private func render(
    _ template: JinjaTemplate, _ messages: [TemplateProbe.Message], asParts: Bool
  ) throws -> String {
    var variables: [String: JinjaValue] = [
      "messages": .list(
        messages.map {
          .mapping(["role": .string($0), "content": asParts ? parts($1) : .string($1)])
        }),
      "add_generation_prompt": .bool(messages.last?.role == "user"),
      "enable_thinking": .bool(false), "tools": .null, "documents": .null,
    ]
    for (role, token) in [
      "bos": tokenizer.beginToken, "eos": tokenizer.endToken, "pad": tokenizer.padToken,
    ] {
      variables[role + "_token"] = token.flatMap(tokenizer.name).map(JinjaValue.string)
    }
    var text = try template.render(variables)
    guard text.utf8.count <= 1 << 16 else { throw TemplateProbe.Mismatch.irregular }
    if asParts, let placeholder, let around = vlm?.traits.textAroundImage {
      text.replace(placeholder, with: around + TemplateProbe.image + around)
    }
    // Some templates write the token that begins a text; others leave it to the tokenizer.
    let begin = tokenizer.prefixTokens.compactMap(tokenizer.name).joined()
    return text.hasPrefix(begin) ? text : begin + text
  }

  private func parts(_ content: String) -> JinjaValue {
    let texts = content.split(
      separator: Character(TemplateProbe.image), omittingEmptySubsequences: false
    ).map { text -> [JinjaValue] in
      text.isEmpty ? [] : [.mapping(["type": .string("text"), "text": .string(String(text))])]
    }
    return .list(Array(texts.joined(separator: [.mapping(["type": .string("image")])])))
  }
}
