import CoordinatorRuntime
import Distillation
import Domain
import Foundation
import Settings

/// What a run will ask a model's server for, if each round has as many new questions as it asks for
/// at least.
struct ServerRequests: Encodable {
  var role: String
  var model: String
  var requests: Int
  /// As the student counts them, images included.
  var promptTokens: Int
  /// If every reply is as long as it may be.
  var replyTokensMax: Int
  /// By the settings' prices.
  var costMax: Double?

  /// One for each role whose model is behind a server.
  static func all(_ settings: ClusterSettings, _ inputs: InputReport) -> [ServerRequests] {
    let iterations = settings.method.iterations
    let evaluated = inputs.sources.filter { source in
      settings.evaluate.contains { $0.path == source.file }
    }.reduce(0) { $0 + $1.records - $1.skipped }
    let questions = settings.method.instructionsByIteration(first: inputs.questions)
    let all = questions.last ?? 0
    // All so far are judged after each round, in both orders, and a sample after the last.
    let judged = questions.dropLast().reduce(min(all, Method.lastAssessedMax), +)
    // Without a least number, as in the paper, it is not known: each of the first may be varied.
    let new =
      settings.method.minNewInstructions == 0
      ? inputs.questions * max(0, iterations - 1) : all - min(all, inputs.questions)
    let asked: [(role: ModelRole, requests: Int, limit: Int)] = [
      (.teacher, all + inputs.validation + evaluated, settings.maxTokens.answer),
      (.judge, settings.scores == .agreement ? 0 : 2 * judged, settings.maxTokens.judge),
      (.augmentor, new, settings.maxTokens.instruction),
    ]
    return asked.compactMap { role, requests, limit in
      let named = settings.model(of: role) == nil ? .teacher : role
      guard let endpoint = settings.endpoints[named], requests > 0 else { return nil }
      var work = ServerRequests(
        role: role.rawValue, model: settings.name(of: role), requests: requests,
        promptTokens: requests * (inputs.questionTokens?.median ?? 0),
        replyTokensMax: requests * limit)
      work.costMax = endpoint.price?.cost(
        promptTokens: work.promptTokens, replyTokens: work.replyTokensMax)
      return work
    }
  }

  static func text(_ all: [ServerRequests]) -> String {
    let rows = all.map { work in
      [
        work.role, work.model, "\(work.requests)", "\(work.promptTokens)",
        "\(work.replyTokensMax)", work.costMax.map { String(format: "%.2f", $0) } ?? "–",
      ]
    }
    return "requests to servers, about\n"
      + textTable(["role", "model", "requests", "tokens in", "out, at most", "cost"], rows)
  }
}
