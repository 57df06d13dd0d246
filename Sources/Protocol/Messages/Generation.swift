// Number formats, adapters and stop reasons, which the engine uses without importing `Messages`.
@_exported public import ComdBasics

/// A segment of a prompt. Text is never tokenized into special tokens, whatever it contains.
public enum PromptPart: Hashable, Codable, Sendable {
  /// Plain text, tokenized with special tokens disabled.
  case text(String)
  /// One special token by its name in the vocabulary, like `<|im_end|>` or `</s>`.
  case special(String)
  /// The image, by its digest.
  case image(Digest)
}

/// The complete input of a generation request.
public struct Prompt: Hashable, Sendable {
  public var parts: [PromptPart]
  public init(_ parts: [PromptPart]) { self.parts = parts }

  /// The prompt's images, in order.
  public var images: [Digest] {
    parts.compactMap { part in if case .image(let digest) = part { digest } else { nil } }
  }

  /// The prompt's first image; jobs with the same one are assigned together.
  public var image: Digest? {
    for case .image(let digest) in parts { return digest }
    return nil
  }
}

/// Sampling parameters. Temperature 0 is greedy.
public struct Sampling: Hashable, Sendable {
  public var temperature: Double
  /// Nucleus sampling: keeps the fewest tokens whose total probability reaches this; 1 keeps all.
  public var topP: Double
  public var maxTokens: Int
  public var seed: UInt64
  /// The special tokens that stop generation.
  public var stops: [String]

  public init(
    temperature: Double, topP: Double = 1, maxTokens: Int, seed: UInt64, stops: [String] = []
  ) {
    self.temperature = temperature
    self.topP = topP
    self.maxTokens = maxTokens
    self.seed = seed
    self.stops = stops
  }
}

/// A model and its precision: jobs are batched together only if both are equal.
public struct ServedModel: Hashable, Sendable {
  public var digest: Digest
  public var precision: Precision
  public init(_ digest: Digest, _ precision: Precision = .f32) {
    self.digest = digest
    self.precision = precision
  }
}

/// Everything that a result depends on. Equal requests have equal results on every worker.
public struct GenerationRequest: Hashable, Sendable {
  public var model: Digest
  public var prompt: Prompt
  public var sampling: Sampling
  public var precision: Precision
  public var form: ReplyForm

  public init(
    model: Digest, prompt: Prompt, sampling: Sampling, precision: Precision = .f32,
    form: ReplyForm = .text
  ) {
    self.model = model
    self.prompt = prompt
    self.sampling = sampling
    self.precision = precision
    self.form = form
  }

  /// A request to a classifier or a vision encoder, which reads no text and samples nothing.
  public init(_ model: ServedModel, image: Digest, form: ReplyForm) {
    self.init(
      model: model.digest, prompt: Prompt([.image(image)]),
      sampling: Sampling(temperature: 0, maxTokens: 1, seed: 0), precision: model.precision,
      form: form)
  }

  public var served: ServedModel { ServedModel(model, precision) }
}
