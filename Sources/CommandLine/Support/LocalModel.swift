import ChatTemplates
import Domain
import Formats
import BlobStore
import Kernels
import PromptEncoding
import Transformer

/// A request to a local model.
struct LocalRequest {
  var prompt: Domain.Prompt
  var form = ReplyForm.text
  var maxTokens = 1
  var temperature = 0.0
  var seed: UInt64 = 0

  var sampling: Sampling { Sampling(temperature: temperature, maxTokens: maxTokens, seed: seed) }

  func request(to model: Digest) -> GenerationRequest {
    GenerationRequest(model: model, prompt: prompt, sampling: sampling, form: form)
  }
}

/// An image file in a prompt.
struct LocalImage {
  /// Used in error messages.
  var name: String
  var bytes: [UInt8]
}

/// Why a request got no answer; other requests are unaffected.
enum Unanswered: Error, CustomStringConvertible {
  case tooLong
  /// The image's file name and the error.
  case image(String)
  /// An error message from the model's endpoint.
  case server(String)

  var description: String {
    switch self {
    case .tooLong: "the prompt is longer than the model's context"
    case .image(let problem), .server(let problem): problem
    }
  }
}

/// A local model, for commands that do batch inference without a run.
final class LocalModel {
  let template: ChatTemplate
  let precision: Precision
  private let model: Model
  private let encoder: PromptEncoder
  private let generator: Generator

  /// - Parameters:
  ///   - name: the chat template's name; nil for the model's own.
  ///   - allows8Bit: whether the default may be an 8-bit precision.
  init(
    _ path: String, conversation name: String?, _ options: ComputeOptions, allows8Bit: Bool = true
  ) throws {
    let (model, compute, limits, precision) = try options.load(path, allows8Bit: allows8Bit)
    (self.model, self.precision) = (model, precision)
    encoder = try PromptEncoder(model)
    template =
      try chatTemplate(named: name, for: model, at: path)
    generator = Generator(model: model, compute: compute, limits: limits)
  }

  var seesImages: Bool { model.imageToken != nil && model.imageProcessor != nil }

  /// `model_type` of a vision-language model; nil for a text model.
  var modelType: String? {
    if case .visionLanguage(let config) = model.config { config.modelType } else { nil }
  }

  /// Runs all requests, in batches as large as memory allows.
  ///
  /// - Parameters:
  ///   - image: loads an image that a prompt references.
  ///   - told: receives each answer as it arrives, with the index of its request.
  func generate(
    _ questions: [LocalRequest], image: @escaping @Sendable (Digest) throws -> LocalImage,
    told: (_ place: Int, _ answer: Result<GenerationResult, Unanswered>) throws -> Void
  ) throws {
    defer { generator.cancelAll() }
    var next = 0
    while next < questions.count || generator.activeCount > 0 {
      while next < questions.count, generator.hasRoom {
        do {
          try generator.admit(try input(questions[next], image), id: next)
        } catch InputError.tooLong {
          try told(next, .failure(.tooLong))
        } catch let error as Unanswered {
          try told(next, .failure(error))
        }
        next += 1
      }
      for (place, result, _) in generator.step() {
        let answer = try result.get()
        try told(place, .success(encoder.result(of: answer, form: questions[place].form)))
      }
    }
  }

  private func input(
    _ question: LocalRequest, _ image: @escaping @Sendable (Digest) throws -> LocalImage
  ) throws -> GenerationInput {
    try encoder.input(
      question.prompt, question.sampling, form: question.form,
      endTokens: model.endTokens + template.stops.compactMap(encoder.tokenizer.specialToken)
    ) { digest in
      guard let processor = model.imageProcessor else { throw PromptEncoder.Mismatch.noVision }
      return ModelImage(key: digest.hex) {
        do {
          let image = try image(digest)
          return try processor.pixelValues(image.bytes, name: image.name)
        } catch {
          throw Unanswered.image("\(error)")
        }
      }
    }
  }
}
