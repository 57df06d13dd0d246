public import ComdMessages

/// The Jinja chat template that came with a model, and the tokens that rendering it needs.
public struct OwnTemplate {
  /// Nil if the model has no chat template.
  public var source: String?
  /// The variables `bos_token`, `eos_token` and `pad_token`, if the tokenizer defines them.
  public var tokenVariables: [String: String] = [:]
  /// The special tokens that the tokenizer puts before every text, joined.
  public var prefix = ""
  public var isVisionLanguage = false
  /// The text that the model's processor replaces by image tokens.
  public var placeholder: String?
  /// The text that the processor puts on both sides of an image.
  public var textAroundImage = ""
  /// Whether the template may omit the end-of-sequence token that the model was trained with, as
  /// LLaVA-1.5's does. Such a template is treated as missing.
  public var mayLackStopToken = false
  private let split: (String) -> [PromptPart]

  /// - Parameter split: splits a text at the tokenizer's special tokens.
  public init(split: @escaping (String) -> [PromptPart]) { self.split = split }

  /// The `ChatTemplate` that produces the same tokens; nil if the model has no usable template.
  ///
  /// - Throws: an error of Jinja, or `TemplateExtractor.Mismatch`.
  public func extracted() throws -> ChatTemplate? {
    guard let source else { return nil }
    let template = try JinjaTemplate(source)
    let showsImages = showsImages(template)
    // A template drops content of the wrong kind without an error.
    let takesText =
      (try? render(template, [("user", "Who?")], asParts: false))?.contains("Who?") == true
    do {
      return try TemplateExtractor(
        showsImages: showsImages,
        render: { try render(template, $0, asParts: showsImages || !takesText) }, split: split
      ).template()
    } catch TemplateExtractor.Mismatch.noStop where mayLackStopToken {
      return nil
    } catch {
      if let builtIn = builtInTemplate(exportedAs: source) { return builtIn }
      throw error
    }
  }

  /// Extraction cannot tell the turns of `plain` apart, so a student that was fine-tuned with a
  /// built-in template is recognized by its source. The first two lines depend on the run.
  private func builtInTemplate(exportedAs source: String) -> ChatTemplate? {
    func rules(_ source: String) -> [Substring] {
      Array(source.split(separator: "\n").dropFirst(2))
    }
    let tokens = split(prefix).compactMap { if case .special(let name) = $0 { name } else { nil } }
    return ChatTemplate.all.first {
      rules($0.jinja(system: "", placeholder: placeholder ?? "")) == rules(source)
    }?.beginning(with: tokens)
  }

  /// The Jinja source to save with a model fine-tuned with `template` and this system prompt.
  /// If that was the model's own template, its source is kept: it may handle tools and videos.
  public func afterFineTuning(in template: ChatTemplate, system: String) -> String {
    if template.name == ChatTemplate.ownName, let source,
      !isVisionLanguage || (try? showsImages(JinjaTemplate(source))) == true
    {
      return template.jinja(system: system, original: source)
    }
    return template.jinja(system: system, placeholder: placeholder ?? "")
  }

  /// False for the template of a language model to which a vision tower was added.
  private func showsImages(_ template: JinjaTemplate) -> Bool {
    let counts = [TemplateExtractor.image, ""].map { image in
      try? render(template, [("user", image + "Who?")], asParts: true).count {
        String($0) == TemplateExtractor.image
      }
    }
    return counts == [1, 0]
  }

  private func render(
    _ template: JinjaTemplate, _ messages: [TemplateExtractor.Message], asParts: Bool
  ) throws -> String {
    var variables: [String: JinjaValue] = [
      "messages": .list(
        messages.map {
          .mapping(["role": .string($0), "content": asParts ? parts($1) : .string($1)])
        }),
      "add_generation_prompt": .bool(messages.last?.role == "user"),
      "enable_thinking": .bool(false), "tools": .null, "documents": .null,
    ]
    for (name, token) in tokenVariables { variables[name] = .string(token) }
    var text = try template.render(variables)
    guard text.utf8.count <= 1 << 16 else { throw TemplateExtractor.Mismatch.irregular }
    if asParts, let placeholder {
      text.replace(placeholder, with: textAroundImage + TemplateExtractor.image + textAroundImage)
    }
    // Some templates emit the BOS token; others leave it to the tokenizer.
    return text.hasPrefix(prefix) ? text : prefix + text
  }

  private func parts(_ content: String) -> JinjaValue {
    .list(
      TemplateExtractor.parts(of: content).map { part in
        switch part {
        case .text(let text): .mapping(["type": .string("text"), "text": .string(text)])
        case .image: .mapping(["type": .string("image")])
        }
      })
  }
}
