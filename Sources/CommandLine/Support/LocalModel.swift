import Distillation
import Domain
import Formats
import BlobStore
import Kernels
import PromptEncoding
import Transformer

/// A question to a model on this machine.
struct LocalQuestion {
  var prompt: Domain.Prompt
  var form = ReplyForm.text
  var maxTokens = 1
  var temperature = 0.0
  var seed: UInt64 = 0
  /// An answer that is cut off counts as none.
  var needsEnd = false

  func request(to model: Digest) -> GenerationRequest {
    let sampling = Sampling(temperature: temperature, maxTokens: maxTokens, seed: seed)
    return GenerationRequest(model: model, prompt: prompt, sampling: sampling, form: form)
  }
}

/// The file of a picture that a question shows.
struct LocalPicture {
  /// For messages.
  var name: String
  var bytes: [UInt8]
}

/// Why a question got no answer; others can still be asked.
enum Unanswered: Error, CustomStringConvertible {
  case tooLong
  /// The model says more than it may.
  case cutOff
  /// The picture's file and what is wrong with it.
  case picture(String)
  /// What a model's server said.
  case server(String)

  var description: String {
    switch self {
    case .tooLong: "it is longer than the model's context"
    case .cutOff: "its answer is longer than `tokens_max` allows"
    case .picture(let problem), .server(let problem): problem
    }
  }
}

/// A model on this machine, for commands that ask it many questions without a run.
final class LocalModel {
  let template: ConversationTemplate
  private let model: Model
  private let reader: PromptReader
  private let generator: Generator

  /// - Parameter conversation: the template's name; nil for the model's own.
  init(_ path: String, conversation name: String?, _ options: ComputeOptions) throws {
    let precision = options.precision
    let compute = try Compute(threads: options.threads, isPinned: options.pinsThreads)
    let limits = try ModelOutline(path, precision).fitting(
      GenerationLimits(), into: availableMemoryBytes(), on: compute)
    model = try Model.load(path, for: .generation(precision, on: compute))
    reader = try PromptReader(model)
    template =
      try conversationTemplate(named: name, for: model, at: path)
    generator = Generator(model: model, compute: compute, limits: limits)
  }

  var seesPictures: Bool { model.imageToken != nil && model.imageProcessor != nil }

  /// Asks all questions, as many at a time as fit into memory.
  ///
  /// - Parameters:
  ///   - picture: reads a picture that a prompt shows.
  ///   - told: receives each answer as it arrives, with the index of its question.
  func ask(
    _ questions: [LocalQuestion], picture: @escaping @Sendable (Digest) throws -> LocalPicture,
    told: (_ place: Int, _ answer: Result<String, Unanswered>) throws -> Void
  ) throws {
    defer { generator.cancelAll() }
    var next = 0
    while next < questions.count || generator.activeCount > 0 {
      while next < questions.count, generator.hasRoom {
        do {
          try generator.admit(try input(questions[next], picture), id: next)
        } catch InputError.tooLong {
          try told(next, .failure(.tooLong))
        } catch let error as Unanswered {
          try told(next, .failure(error))
        }
        next += 1
      }
      for (place, result, _) in generator.step() {
        let answer = try result.get()
        let form = questions[place].form
        if questions[place].needsEnd, answer.stop.isCutOff {
          try told(place, .failure(.cutOff))
          continue
        }
        try told(
          place,
          .success(
            form == .text ? reader.answer(of: answer.tokens) : form.reply(answer.probabilities)))
      }
    }
  }

  private func input(
    _ question: LocalQuestion, _ picture: @escaping @Sendable (Digest) throws -> LocalPicture
  ) throws -> GenerationInput {
    let (pieces, digests) = try reader.read(question.prompt)
    let images = try digests.map { digest in
      guard let processor = model.imageProcessor else { throw PromptReader.Mismatch.noVision }
      return ModelImage(key: digest.hex) {
        do {
          let picture = try picture(digest)
          return try processor.pixelValues(picture.bytes, name: picture.name)
        } catch {
          throw Unanswered.picture("\(error)")
        }
      }
    }
    let input = ModelInput(pieces: pieces, images: images)
    if let allowed = try reader.read(question.form) {
      return GenerationInput(input, allowed: allowed, temperature: question.temperature)
    }
    return GenerationInput(
      input,
      sampling: SamplingParameters(temperature: question.temperature, seed: question.seed),
      maxTokens: question.maxTokens,
      stops: model.endTokens + template.stops.compactMap(reader.tokenizer.controlToken))
  }
}
