import ComdRecipes
import Comd
import ComdCoordinatorRuntime
import ComdDistillation
import ComdDomain
import Foundation
import ComdSettings

/// The estimated requests of a run to a model's endpoint, assuming that each iteration adds the
/// minimum number of new instructions.
struct ServerRequests: Encodable {
  var role: String
  var model: String
  var requests: Int
  /// The tokens of all prompts, including image tokens, as the student's tokenizer counts them.
  var promptTokens: Int
  /// The tokens of all replies, if every one reaches the token limit.
  var replyTokensMax: Int
  /// The cost of those tokens at the prices in the settings.
  var costMax: Double?

  /// One estimate for each role that is served by an endpoint.
  static func all(_ settings: RunSettings, _ inputs: InputReport) -> [ServerRequests] {
    let method = settings.loopMethod(for: inputs)
    let evaluated = inputs.sources.filter { source in
      settings.evaluate.contains { $0.path == source.file }
    }.reduce(0) { $0 + $1.records - $1.skipped }
    let questions = method.instructionsByIteration(first: inputs.questions)
    let all = questions.last ?? 0
    let judged = zip(1..., questions).map {
      settings.method.assessedCount(in: $0, cache: $1)
    }.reduce(0, +)
    let tested = min(inputs.questions, JudgeTrial.pairsRange.upperBound)
    let isTested = settings.method.checksJudge && JudgeTrial.pairsRange.contains(tested)
    // With no minimum, as in the paper, assume one variant of each initial instruction.
    let new =
      method.minNewInstructions == 0 && method.maxTeacherRequests == nil
      ? inputs.questions * max(0, method.iterations - 1) : all - min(all, inputs.questions)
    let answers = all + inputs.validation + evaluated
    let first = inputs.firstInstructions ?? 0
    let lists = (new + method.instructionsPerRequest - 1) / method.instructionsPerRequest
    var judgements =
      settings.method.scores == .agreement ? 0 : 2 * (judged + (isTested ? tested : 0))
    if let limit = method.maxTeacherRequests { judgements = min(judgements, limit - all - lists) }
    let limits = settings.maxTokens
    let asked: [(role: ModelRole, requests: Int, replyTokens: Int)] = [
      (.teacher, first + answers, first * limits.instruction + answers * limits.answer),
      (.judge, judgements, judgements * limits.judge),
      (.augmentor, lists, new * limits.instruction),
    ]
    return asked.compactMap { role, requests, replyTokens in
      let named = settings.model(of: role) == nil ? .teacher : role
      guard let endpoint = settings.endpoints[named], requests > 0 else { return nil }
      var work = ServerRequests(
        role: role.rawValue, model: settings.name(of: role), requests: requests,
        promptTokens: requests * (inputs.questionTokens?.median ?? 0),
        replyTokensMax: replyTokens)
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
    return "estimated API requests\n"
      + textTable(["role", "model", "requests", "tokens in", "max tokens out", "cost"], rows)
  }
}

extension RunSettings {
  /// The method for estimates. A task is estimated as one iteration on all its training images.
  func loopMethod(for inputs: InputReport) -> ComdDistillation.Method {
    var method = method
    method.maxTeacherRequests = inputs.requestsForTraining
    if task != nil { method.iterations = 1 }
    return method
  }
}
