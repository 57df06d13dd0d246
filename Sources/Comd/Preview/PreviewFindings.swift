import ComdClients
import ComdCoordinatorCore
import ComdMessages
import ComdSettings
import ComdSharedRules
import ComdSharedSteps
import ComdStore
import ComdTaskRules
import ComdWorkerRuntime
import Foundation

/// What a preview has found. `--preview --json` and `comd data check --json` print it.
package struct PreviewFindings: Encodable, Sendable {
  struct Answer: Encodable {
    var image: String
    /// Absent for a task.
    var instruction: String?
    /// Absent if the reply is invalid; `problem` then says why.
    var answer: String?
    /// True if calibration has put the answer in the place of the teacher's own.
    var corrected: Bool?
    var confidence: Double?
    var label: String?
    /// The zero-shot answer of the class names, where `secondOpinion` counts it as a disagreement.
    var classNames: String?
    var problem: String?
    var promptTokens: Int?
  }

  /// The requests that one of the run's models gets at an endpoint.
  struct Server: Encodable {
    var role: String
    var model: String
    var requests: Int
    /// The tokens of all prompts and all replies; absent if their lengths are not known.
    var promptTokens: Int?
    var replyTokens: Int?
    var cost: Double?
  }

  static let workerCounts = [1, 2, 4, 8]

  let inputs: InputReport
  /// Absent for a classifier.
  var memoryBytes: WorkerMemory?
  var answers: [Answer] = []
  var secondOpinion: SecondOpinion?
  var servers: [Server] = []
  /// These are for the teacher in all of its roles, and include a judge or an augmentor that the
  /// user has named. The time is absent unless the preview has sent a new request.
  var teacherRequests: Int?
  var teacherSeconds: Double?
  var teacherTokens: Int?
  var teacherCost: Double?
  /// The student's time on this machine, from its FLOPs.
  var studentSeconds: Double?

  /// The answers for the terminal, and the sentences that end the preview.
  private(set) var answersText: String?
  private(set) var summary: [String] = []
  private let outcome: DryRun.Outcome

  private enum CodingKeys: String, CodingKey {
    case inputs, memoryBytes, answers, secondOpinion, servers
    case teacherRequests, teacherSeconds, teacherTokens, teacherCost, studentSeconds
  }

  init(_ outcome: DryRun.Outcome) {
    self.outcome = outcome
    inputs = outcome.report
  }

  /// - Throws: what prevents the run from starting.
  package func requireNoProblem() throws { try outcome.requireNoProblem() }

  /// Extrapolates from the sample's requests to those of the run. Without a sample, prompts are as
  /// long as for the student's tokenizer, and every reply reaches its token limit.
  mutating func estimate(
    _ plan: RecipePlan, _ settings: RunSettings, from sample: SampleAnswers?, cores: Int
  ) {
    answers = sample?.rows ?? []
    answersText = sample?.text
    secondOpinion = sample?.secondOpinion

    let requests = plan.requests.values.reduce(0, +)
    let rates = WorkRates(cores: cores, secondsPerRequest: sample?.timing.secondsPerRequest)
    teacherRequests = requests
    teacherSeconds = rates.seconds(forRequests: requests)
    studentSeconds = plan.forecast.flatMap(rates.studentSeconds)

    servers = ModelRole.allCases.compactMap { role in
      let bound = inputs.questionTokens.map {
        TokensPerRequest(
          prompt: Double($0.median), reply: Double(settings.replyTokensMax(of: role)))
      }
      return Server(role, settings, requests: plan.requests[role] ?? 0, sample?.tokens ?? bound)
    }
    var lists = plan.lists
    if let tokens = sample?.conversationTokens, let count = lists?.lists {
      lists?.replyTokens = min(tokens, Int(Int32.max)) * count
    }
    if let lists, !servers.isEmpty {
      servers[0].add(promptTokens: lists.promptTokens, replyTokens: lists.replyTokens, settings)
    }
    let tokens = servers.flatMap { [$0.promptTokens, $0.replyTokens] }.compactMap(\.self)
    let costs = servers.compactMap(\.cost)
    teacherTokens = tokens.isEmpty ? nil : tokens.reduce(0, +)
    teacherCost = costs.isEmpty ? nil : costs.reduce(0, +)

    summary = sample?.remarks ?? []
    summary.append(requestsSentence(plan.requestsLead, isMeasured: sample?.tokens != nil))
    if let lists { summary.append(lists.sentence) }
    if let remark = plan.remark {
      summary.append(remark)
    } else if let teacherCost, let budget = settings.budget, teacherCost > budget {
      summary.append("That is over the budget: raise it, or lower --max-teacher-requests.")
    }
    if sample == nil, teacherSeconds == nil, !settings.hasHumanTeacher {
      summary.append("To measure the teacher's speed, run `comd run --preview`.")
    }
    if let studentSeconds {
      let time = clock(studentSeconds)
      summary.append("Training and running the student takes roughly \(time) on this machine.")
    } else if settings.device.usesTorch {
      summary.append("The PyTorch engine's time is unknown until its first training steps.")
    }
    let limits = (plan.forecast ?? []).filter { $0.workersMax != nil }
    if !limits.isEmpty {
      let phases = limits.map { "\($0.workersMax ?? 0) workers in \($0.phase.title)" }
      summary.append(
        "The run can use up to \(phases.joined(separator: ", ")), and any number in its other "
          + "phases.")
    }
  }

  private func requestsSentence(_ lead: String, isMeasured: Bool) -> String {
    var text = "\(lead) \(teacherRequests ?? 0) requests"
    if let teacherSeconds, teacherSeconds > 0 {
      text += ", which take about \(clock(teacherSeconds))"
    }
    guard let teacherTokens else { return text + "." }
    let bound = isMeasured ? "about" : "up to"
    text += ". They use \(bound) \(grouped(teacherTokens)) tokens"
    guard let teacherCost else { return text + ". To estimate their cost, pass --teacher-price." }
    return text + ", and cost \(bound) " + String(format: "%.2f.", teacherCost)
  }
}

extension PreviewFindings.Server {
  /// An endpoint may report any usage. This limit keeps the sum of all counts within `Int`.
  private static let tokensMax: Double = 1e18

  /// Nil if the role has no requests, or if its model runs on the workers.
  fileprivate init?(
    _ role: ModelRole, _ settings: RunSettings, requests: Int, _ tokens: TokensPerRequest?
  ) {
    let named = settings.model(of: role) == nil ? .teacher : role
    guard let endpoint = settings.endpoints[named], !endpoint.isHuman, requests > 0 else {
      return nil
    }
    self.init(role: role.rawValue, model: settings.name(of: role), requests: requests)
    guard let tokens else { return }
    let prompts = Int(min(Self.tokensMax, tokens.prompt * Double(requests)))
    let replies = Int(min(Self.tokensMax, tokens.reply * Double(requests)))
    promptTokens = prompts
    replyTokens = replies
    cost = endpoint.price?.cost(promptTokens: prompts, replyTokens: replies)
  }

  /// Adds what the teacher's lists take beyond single requests.
  fileprivate mutating func add(promptTokens: Int, replyTokens: Int, _ settings: RunSettings) {
    guard role == ModelRole.teacher.rawValue, let prompts = self.promptTokens,
      let replies = self.replyTokens
    else { return }
    self.promptTokens = prompts + promptTokens
    self.replyTokens = replies + replyTokens
    cost = settings.endpoints[.teacher]?.price?.cost(
      promptTokens: prompts + promptTokens, replyTokens: replies + replyTokens)
  }
}

/// The mean length of a request and its reply.
struct TokensPerRequest: Sendable {
  var prompt: Double
  var reply: Double
}

extension TokensPerRequest {
  /// Nil unless the teacher has reported its usage.
  init?(in ledger: Ledger, sample: [PreviewFindings.Answer]) throws {
    guard let total = try ledger.totals()[.teacher], total.usage.promptTokens > 0 else {
      return nil
    }
    let answers = Double(max(1, total.answers))
    let lengths = sample.compactMap(\.promptTokens)
    let sampleMean = Double(lengths.reduce(0, +)) / Double(max(1, lengths.count))
    let replyBytes = sample.compactMap(\.answer?.utf8.count).reduce(0, +)
    // The ledger includes the small calibration images, which can make its mean too low, and it has
    // not counted imported answers. A token is about four bytes.
    prompt = max(Double(total.usage.promptTokens) / answers, sampleMean)
    reply =
      total.answers > 0
      ? Double(total.usage.replyTokens) / answers
      : Double(replyBytes) / Double(4 * max(1, sample.count))
  }
}

extension RunSettings {
  fileprivate func replyTokensMax(of role: ModelRole) -> Int {
    switch role {
    case .teacher, .student: maxTokens.answer
    case .judge: maxTokens.judge
    case .augmentor: maxTokens.instruction * method.instructionsPerRequest
    }
  }
}
