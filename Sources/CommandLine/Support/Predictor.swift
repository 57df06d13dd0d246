import BlobStore
import ChatTemplates
import Domain
import Formats
import Foundation
import JSON
import Tasks
import Transformer

/// A model's answer to a task, for one image.
struct Prediction {
  /// Relative to the folder of images.
  var image: String
  var answer: JSONValue
  /// The probability of the choice, or of the least probable token of a text; nil for JSON.
  var confidence: Double?
  /// Of all choices.
  var probabilities: [(name: String, value: Double)] = []
  var isTruncated = false

  /// Its line in a file of predictions.
  var json: JSONValue {
    func number(_ value: Double) -> JSONValue { .literal(String(format: "%.4g", value)) }
    var members: [(String, JSONValue)] = [("image", .string(image)), ("answer", answer)]
    if let confidence { members.append(("confidence", number(confidence))) }
    if !probabilities.isEmpty {
      members.append(("probabilities", .members(probabilities.map { ($0, number($1)) })))
    }
    return .members(members + (isTruncated ? [("truncated", .bool(true))] : []))
  }
}

/// Asks a local model a task's prompt about images, with greedy decoding.
struct Predictor {
  private let model: LocalModel
  private let task: ImageTask
  private let maxTokens: Int
  private var prior: [Double]?

  /// - Parameter calibrates: whether to measure the model's prior, if the task has choices.
  init(_ model: LocalModel, _ task: ImageTask, maxTokens: Int, calibrates: Bool) throws {
    (self.model, self.task, self.maxTokens) = (model, task, maxTokens)
    guard calibrates, case .choice(let choices) = task.answer else { return }
    let progress = Progress("calibrating", unit: "images", total: calibrationImageCount)
    let files = (0..<calibrationImageCount).map { calibrationImage($0).png() }
    var logprobs: [[Float]] = []
    try ask(files.map { Digest(hashing: $0) }) {
      LocalImage(name: "a calibration image", bytes: files[$0])
    } told: { _, result in
      logprobs.append(try result.get().choiceLogprobs)
      progress.update(logprobs.count)
    }
    progress.finish(logprobs.count)
    prior = choices.prior(from: logprobs)
  }

  /// - Parameters:
  ///   - names: distinct paths, relative to `folder`.
  ///   - told: called for each image, in order, as soon as possible.
  func predict(
    _ names: [String], in folder: String, told: (Result<Prediction, Unanswered>) throws -> Void
  ) throws {
    try ask(names.map { Digest(hashing: $0.utf8) }) { index in
      let path = folder + "/" + names[index]
      return LocalImage(name: path, bytes: [UInt8](try Data(contentsOf: URL(filePath: path))))
    } told: { index, result in
      switch result {
      case .success(let reply): try told(.success(prediction(for: names[index], reply)))
      case .failure(let reason): try told(.failure(reason))
      }
    }
  }

  /// - Parameter told: called in the order of `images`, whatever the order of the answers.
  private func ask(
    _ images: [Digest], read: @escaping @Sendable (Int) throws -> LocalImage,
    told: (Int, Result<GenerationResult, Unanswered>) throws -> Void
  ) throws {
    let indices = Dictionary(uniqueKeysWithValues: zip(images, images.indices))
    var (early, next) = ([Int: Result<GenerationResult, Unanswered>](), 0)
    try model.generate(images.map(request)) {
      try read(indices[$0] ?? 0)
    } told: { index, result in
      early[index] = result
      while let result = early.removeValue(forKey: next) {
        try told(next, result)
        next += 1
      }
    }
  }

  private func request(about image: Digest) -> LocalRequest {
    var request = LocalRequest(
      prompt: model.template.prompt([.user(task.prompt, images: [image])]), maxTokens: maxTokens)
    switch task.answer {
    case .text: break
    case .choice(let choices):
      request.form = model.template.choice(of: choices.spellings)
      (request.scoring, request.temperature) = (.sequences, 1)
    case .json(let schema): request.schema = schema
    }
    return request
  }

  private func prediction(for image: String, _ reply: GenerationResult) throws -> Prediction {
    let text = reply.text.trimmingCharacters(in: .whitespacesAndNewlines)
    var prediction = Prediction(
      image: image, answer: .string(text), isTruncated: reply.stop.isTruncated)
    switch task.answer {
    case .text: prediction.confidence = reply.logprobs.min().map { exp(Double($0)) }
    case .json: prediction.answer = try JSONParser.parse(Array(text.utf8), .strict)
    case .choice(let choices):
      let all = choices.probabilities(reply.choiceLogprobs, prior: prior)
      let best = all.indices.reduce(0) { all[$1] > all[$0] ? $1 : $0 }
      (prediction.answer, prediction.confidence) = (.string(choices.names[best]), all[best])
      prediction.probabilities = zip(choices.names, all).map { ($0, $1) }
    }
    return prediction
  }
}
