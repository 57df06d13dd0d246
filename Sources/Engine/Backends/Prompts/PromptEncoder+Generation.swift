import ComdBasics
import ComdFormats
public import ComdMessages
public import ComdTransformer

// From a request to the generator and back, for workers, commands and `comd serve` alike.

extension PromptEncoder {
  /// Encodes a request for the generator.
  ///
  /// - Parameters:
  ///   - endTokens: tokens that stop generation in addition to `sampling.stops`.
  ///   - image: provides each distinct image of the prompt.
  /// - Throws: `Mismatch`, `InputError` or `SchemaError` for an unusable format, or what `image`
  ///   throws.
  public func input(
    _ prompt: Prompt, _ sampling: Sampling, form: ReplyForm = .text, endTokens: [Int32] = [],
    image: (Digest) throws -> ModelImage
  ) throws -> GenerationInput {
    let (segments, images) = try read(prompt)
    let stops = try sampling.stops.map { name in
      guard let token = tokenizer.specialToken(name) else { throw Mismatch.unknownControl(name) }
      return token
    }
    guard (0...Double.greatestFiniteMagnitude).contains(sampling.temperature) else {
      throw Mismatch.sampling("temperature")
    }
    let input = ModelInput(segments: segments, images: try images.map(image))
    if case .classification = form, sampling.temperature == 0 {
      throw Mismatch.sampling("temperature")
    }
    if let allowed = try read(form) {
      return GenerationInput(input, allowed: allowed, temperature: sampling.temperature)
    }
    guard sampling.topP > 0, sampling.topP <= 1 else { throw Mismatch.sampling("top_p") }
    guard sampling.maxTokens > 0 else { throw Mismatch.sampling("max_new_tokens") }
    var sampled = GenerationInput(
      input,
      sampling: SamplingParameters(
        temperature: sampling.temperature, topP: sampling.topP, seed: sampling.seed),
      maxTokens: sampling.maxTokens, stops: endTokens + stops)
    sampled.schema = try form.schema.map { try constraint(JSONSchema(text: $0)) }
    return sampled
  }

  /// Decodes the generator's answer to a request in this format.
  public func result(of answer: GeneratedAnswer, form: ReplyForm = .text) -> GenerationResult {
    let reply: (text: String, scores: JudgeScores?) =
      form.allowedCount == 0
      ? (self.answer(of: answer.tokens), nil) : form.reply(answer.probabilities)
    return GenerationResult(
      text: reply.text, tokens: answer.tokens, stop: answer.stop, promptTokens: answer.promptTokens,
      logprobs: answer.logprobs.map(Float.init(logprob:)),
      choiceLogprobs: answer.choiceLogprobs.map(Float.init(logprob:)), scores: reply.scores)
  }
}
