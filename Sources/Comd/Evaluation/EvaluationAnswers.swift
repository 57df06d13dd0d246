import ComdBackends
import ComdBlobStore
import ComdChat
package import ComdData
import ComdFormats
import ComdKernels
import ComdMessages
import ComdStore
import ComdTransformer
import ComdWorkerRuntime
import Foundation

/// A model's answer to a question: the generated reply and the most likely choice.
package struct EvaluationAnswer: Codable, Sendable {
  package var id: String
  /// Nil if the prompt exceeds the context length, or an image cannot be read.
  package var answer: String?
  package var choice: String?
  /// True if the reply ended at the token limit; otherwise nil.
  package var truncated: Bool?
  /// The log-probability of the whole answer, in nats.
  package var logprob: Float?
}

/// A local model that is asked the questions of a benchmark.
package struct EvaluatedModel: Sendable {
  /// `model_type` of a vision-language model; nil for a text model.
  package let modelType: String?
  let backend: any Backend
  /// The special tokens that end an answer.
  let stops: [String]
  let identity: Digest
  let template: ChatTemplate
  let precision: Precision
  private let reporter: Reporter

  /// - Parameters:
  ///   - template: the name of a built-in chat template; nil for the model's own.
  ///   - features: a folder that caches the vision tower's outputs.
  ///   - others: the models that it is compared with. If only they have a pixel mapping, it gets
  ///     the first one's, as a teacher does in a run.
  package init(
    _ model: String, beside others: [String], template: String?, features: String?,
    _ options: InferenceOptions, _ reporter: Reporter
  ) throws {
    var path = try ModelSource.path(of: model, on: options.device, reporter)
    if PixelMapping(ofStudentAt: path) == nil,
      let mapping = others.lazy.compactMap(PixelMapping.init(ofStudentAt:)).first
    {
      if options.device.usesTorch || (try? ImageProcessor.find(in: path)) == nil {
        reporter.warning("\(model) cannot apply the other model's pixel mapping")
      } else {
        reporter.info("\(model) reads the images with the other model's pixel mapping")
        path = try mappedModel(path, mapping)
      }
    }
    // 8-bit precisions change a few replies in a hundred, compared with transformers.
    precision = options.precision(of: path, allows8Bit: false, reporter)
    self.reporter = reporter
    if options.device.usesTorch {
      guard features == nil else {
        throw ComdError.invalidInput("the PyTorch engine has no cache of image features")
      }
      self.template = try .forTorch(named: template)
      backend = try options.torchBackend(path, precision, reporter)
      identity = try Digest(ofModelAt: path, on: options.device)
      stops = []
      modelType = declaredModelType(ofModelAt: path)
      return
    }
    let compute = try options.compute()
    let cache = try features.map { folder in
      try makeFolder(folder)
      return FeatureFiles(folder: folder, kernelSet: compute.kernelSet, bytesMax: nil)
    }
    let backend = try LocalBackend(
      loading: path, precision, on: compute, implying: .eos, towerCache: cache)
    let config = backend.model.config
    self.template = try ChatTemplate(named: template, backend.model.tokenizer, config, of: path)
    self.backend = backend
    identity = try Digest(ofModelAt: path)
    stops = self.template.stops.filter { backend.encoder.tokenizer.specialToken($0) != nil }
    modelType = if case .visionLanguage(let config) = config { config.modelType } else { nil }
  }

  /// Answers the questions, and writes the answers to a JSON Lines file. The ledger beside that
  /// file gets each one on arrival, so the same call resumes after an interruption.
  ///
  /// - Parameter system: the system prompt; if empty, that of the model's chat template.
  /// - Returns: one answer for each item, in the same order.
  /// - Throws: `BlobError.taken` if the file has other content.
  package func answer(
    _ set: ComdData.EvaluationSet, as name: String, system: String, maxTokens: Int,
    to file: String
  ) async throws -> [EvaluationAnswer] {
    let output = try EvaluationOutput<EvaluationAnswer>(file)
    let recorded = LedgerBackend(backend, as: .student, ledger: try Ledger(beside: file))
    // Tables name images by absolute paths anywhere. Only a local model sees them.
    let folder = ImageFolder(set.imageFolder, roots: ["/"])
    // If a question's second request had to wait for the batch, its prompt would leave the cache.
    let hasChoices = set.items.contains { if case .choice = $0.expected { true } else { false } }
    let phase = "evaluating \(name)"
    let capacity = await backend.capacity
    let window = hasChoices ? (capacity + 1) / 2 : max(64, capacity)
    let answers = try await reporter.map(set.items, phase, unit: "questions", window: window) {
      try await answer($0, in: folder, on: recorded, system: system, maxTokens: maxTokens)
    }
    try output.replace(with: answers)
    return answers
  }

  private func answer(
    _ item: EvaluationItem, in folder: ImageFolder, on backend: any Backend, system: String,
    maxTokens: Int
  ) async throws -> EvaluationAnswer {
    var answer = EvaluationAnswer(id: item.name)
    let images: [InputImage]
    do {
      images = try item.inputImages(in: folder)
    } catch {
      reporter.warning("question \(item.name): \(error)")
      return answer
    }
    let wording = item.prompt(PromptStyle(modelType: modelType))
    let prompt = template.prefilling(
      template.prompt(
        item.messages(asking: wording.text, images: images.map(\.digest)), system: system),
      with: wording.answerPrefix)
    @Sendable func ask(_ form: ReplyForm?, maxTokens: Int) async throws -> JobOutcome? {
      guard let form else { return nil }
      let request = GenerationRequest(
        model: identity, prompt: prompt,
        sampling: Sampling(temperature: 0, maxTokens: maxTokens, seed: 0, stops: stops),
        precision: precision, form: form)
      return try await backend.answer(request, images: images).outcome
    }
    var letter: ReplyForm?
    if case .choice(_, let choices) = item.expected, !choices.isEmpty {
      letter = template.choice(
        of: Array(letters.prefix(choices.count)), after: wording.answerPrefix)
    }
    // Concurrently, so that both requests share the image's features and the prompt's KV cache.
    async let choice = ask(letter, maxTokens: 1)
    switch try await ask(.text, maxTokens: maxTokens) {
    case .success(let reply):
      answer.answer = reply.text
      let logprob = reply.logprobs.reduce(0, +)
      if logprob.isFinite { answer.logprob = logprob }
      answer.truncated = reply.stop.isTruncated ? true : nil
    case .failure(.imageUnreadable(_, let reason)):
      reporter.warning("question \(item.name): \(reason)")
    case .failure, .fineTuned, nil: break
    }
    if case .success(let reply) = try await choice { answer.choice = reply.text }
    return answer
  }
}

extension EvaluationItem {
  func inputImages(in folder: ImageFolder) throws -> [InputImage] {
    try images.map { name in
      try inlineImage(name).map { InputImage($0, name: "the image embedded in a record") }
        ?? InputImage(file: folder.file(name))
    }
  }
}

/// A JSON Lines file that an evaluation writes, with a line for each question.
struct EvaluationOutput<Line: Codable> {
  private let file: String
  private let newline = UInt8(ascii: "\n")

  /// - Throws: `BlobError.taken` if the file has other content.
  init(_ file: String) throws {
    self.file = file
    try requireRegularOrAbsent("--answers", file)
    if let line = FileManager.default.contents(atPath: file)?.prefix(while: { $0 != newline }),
      !line.isEmpty, (try? JSONDecoder().decode(Line.self, from: line)) == nil
    {
      throw BlobError.taken(path: file)
    }
  }

  func replace(with lines: [Line]) throws {
    let encoder = JSONEncoder()
    encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
    try write(Data(try lines.flatMap { try encoder.encode($0) + [newline] }), toFile: file)
  }
}
