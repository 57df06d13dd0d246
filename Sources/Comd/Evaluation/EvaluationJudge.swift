import ComdBlobStore
import ComdChat
import ComdClients
import ComdCoordinatorRuntime
package import ComdData
import ComdFormats
import ComdMessages
import ComdOpenEndedRules
import ComdSettings
import ComdSharedRules
import ComdStore

/// A judge of an evaluation, as the user has named it.
package struct NamedJudge: Sendable {
  fileprivate let model: Teacher
  /// Nil for a local model.
  fileprivate let endpoint: EndpointSettings?

  /// Checks the options. It blocks while an endpoint lists its models.
  package init(_ model: Teacher) throws {
    self.model = model
    do {
      endpoint = try model.endpoint(for: nil)
      _ = try endpoint?.readCredentials()
    } catch {
      throw aboutJudge(error)
    }
  }

  /// The model's name, which has no secret.
  package var name: String { endpoint?.model ?? model.model }
}

/// Has a judge score replies beside their reference answers, in both orders, with the requests of a
/// run. Each reply of the judge is stored on arrival, so none is paid for twice.
package struct EvaluationJudge: Sendable {
  /// What the judge's trial has shown.
  package struct Trial: Sendable {
    /// Nil if the judge has failed.
    fileprivate var scores: ScoreSource?
    /// Why it has failed, or what qualifies its scores, as a sentence for the user.
    package var note: String?

    package var isPassed: Bool { scores != nil }
  }

  /// A question with its images, and an answer to compare with its first reference.
  private struct Comparison: Sendable {
    var answers: AnswerPair
    var images: [InputImage]
  }

  private let requests: RequestBuilder
  /// For a local model: the tokens that end its reply.
  private var stops: [String]?
  private let backend: LedgerBackend
  private let client: ChatClient?
  private let price: TokenPrice?
  private let folder: ImageFolder
  private let reporter: Reporter

  /// Loads a local judge. It blocks.
  ///
  /// - Parameters:
  ///   - models: the evaluated ones. The judge reads images with their pixel mapping.
  ///   - maxTokens: their token limit. A judge that reasons gets as many, if that is more.
  ///   - ledger: the file that keeps the judge's replies.
  package init(
    _ judge: NamedJudge, of models: [String], images: String, maxTokens: Int, ledger: String,
    _ options: InferenceOptions, _ reporter: Reporter
  ) throws {
    let budget = Budget(
      try Ledger(beside: ledger), for: .judge, amount: judge.model.budget,
      price: judge.model.price, requestsMax: nil)
    let limits = TokenLimits()
    var role = RoleSettings(
      .messages, sampling: RoleSampling(temperature: Method().temperature, maxTokens: limits.judge))
    let identity: Digest
    if var endpoint = judge.endpoint {
      endpoint.pixelMapping =
        models.lazy.compactMap(PixelMapping.init(ofStudentAt:)).first ?? .standard
      role.reasoningTokens = max(limits.answer, maxTokens)
      identity = endpoint.digest
      let client = try budget.client(of: endpoint, as: .judge) { reporter.warning(aboutJudge($0)) }
      self.client = client
      backend = budget.backend(client, as: .judge)
      // An image is sent out only if it is where the user expects it, as in a run.
      folder = ImageFolder(images)
    } else {
      var path = try ModelSource.path(of: judge.model.model, on: options.device, reporter)
      if let side = judge.model.resolution?.teacherSide(for: nil) {
        path = try limitedModel(path, toSide: side, on: options.device) ?? path
      }
      let local = try EvaluatedModel(
        path, beside: models, template: nil, features: nil, options, reporter)
      role.template = local.template
      role.precision = local.precision
      stops = local.stops
      identity = local.identity
      client = nil
      backend = budget.backend(local.backend, as: .judge)
      folder = ImageFolder(images, roots: ["/"])
    }
    requests = RequestBuilder(
      models: RequestBuilder.Models(teacher: identity), roles: Roles { _ in role },
      prompts: try PromptSet(), seeds: Seeds(run: Method().seed))
    price = judge.model.price
    self.reporter = reporter
  }

  /// Runs a `JudgeTrial` on the references alone, so that it is the same for every model.
  package func test(on items: [EvaluationItem]) async throws -> Trial {
    let seed = Method().seed
    var random = SeededRandom(seed: seed, "questions of the judge's trial")
    let sample = random.shuffled(items.filter { !$0.expected.references.isEmpty }).prefix(200)
    let known = zip(0..., sample).compactMap { try? comparison(of: "", to: $1, number: $0) }
    let byID = Dictionary(uniqueKeysWithValues: known.map { ($0.answers.instruction.id, $0) })
    let pairs = JudgeTrial.pairs(
      of: known.map(\.answers.instruction), seed: seed,
      count: JudgeTrial.pilotPairs...JudgeTrial.pairsRange.upperBound,
      differ: { pair in
        let reference = ReferenceAnswer(pair.teacher, to: pair.instruction.text)
        return reference.match(pair.student) != .same
      }, answer: { byID[$0.id]?.answers.teacher })

    var trial = JudgeTrial(.expected)
    while case let questions = trial.nextQuestions(pairs: pairs.count), !questions.isEmpty {
      let asked = questions.map { question in
        let pair = pairs[question.pair]
        let scores = trial.scores(attempt: question.attempt)
        return (
          requests.judgment(of: pair, for: question, scores: scores),
          byID[pair.instruction.id]?.images ?? []
        )
      }
      for (question, reply) in zip(questions, try await ask(asked, "testing the judge")) {
        trial.receive(reply, to: question)
      }
    }
    return Trial(trial.outcome)
  }

  /// Judges the replies, and writes the judgments to a JSON Lines file.
  ///
  /// - Parameter replies: one per item; a missing reply (nil) is not judged.
  /// - Returns: nil if the judge has failed its trial.
  /// - Throws: `BlobError.taken` if the file has other content.
  package func judge(
    _ replies: [String?], of name: String, to items: [EvaluationItem], after trial: Trial,
    file: String
  ) async throws -> JudgedScores? {
    guard let source = trial.scores else { return nil }
    let output = try EvaluationOutput<EvaluationJudgment>(file)
    var judgments = [EvaluationJudgment?](repeating: nil, count: items.count)
    var pending: [(place: Int, order: PresentationOrder, comparison: Comparison)] = []
    for (place, item) in items.enumerated() where !item.expected.references.isEmpty {
      guard let reply = replies[place] else { continue }
      do {
        let asked = try comparison(of: withoutReasoning(reply) ?? "", to: item, number: place)
        judgments[place] = EvaluationJudgment(
          id: item.name, reference: asked.answers.teacher, answer: asked.answers.student)
        pending += PresentationOrder.allCases.map { (place, $0, asked) }
      } catch DataProblem.Kind.imageOutside(let image) {
        reporter.warning(
          "question \(item.name) is not judged: an endpoint gets only the images in "
            + "\(folder.path), and not \(image). Pass a folder that contains it as --images")
      } catch {
        reporter.warning("question \(item.name) is not judged: \(error)")
      }
    }
    for attempt in 1...Method().judgeAttempts where !pending.isEmpty {
      let asked = pending.map { _, order, comparison in
        let request = requests.judgment(
          of: comparison.answers, order: order, scores: source, iteration: 0, attempt: attempt)
        return (request, comparison.images)
      }
      let results = try await ask(asked, "judging \(name)" + (attempt > 1 ? " again" : ""))
      pending = zip(pending, results).compactMap { entry, result in
        // The backend has already repeated a request that has failed.
        guard let result else { return nil }
        guard let pair = judgedScores(result.scores, text: result.text, order: entry.order) else {
          return entry
        }
        let scores = EvaluationJudgment.Scores(
          reference: pair.teacher, answer: pair.student, text: result.text)
        switch entry.order {
        case .teacherFirst: judgments[entry.place]?.referenceFirst = scores
        case .studentFirst: judgments[entry.place]?.answerFirst = scores
        }
        return nil
      }
    }
    try output.replace(with: judgments.compactMap(\.self))
    reporter.info("all judgments: \(file)")
    return JudgedScores(judgments, of: items)
  }

  /// Says how many replies were stored already, and what an endpoint has cost.
  package func reportCost() async { await backend.reportCost(of: .judge, at: price, reporter) }

  private func comparison(of answer: String, to item: EvaluationItem, number: Int) throws
    -> Comparison
  {
    let images = try item.inputImages(in: folder)
    let instruction = Instruction(
      id: InstructionID(Int64(number)),
      messages: item.messages(asking: item.question, images: images.map(\.digest)),
      type: .conversation, lineage: .imported(record: item.name, turn: 0))
    return Comparison(
      answers: AnswerPair(instruction, teacher: item.expected.references[0], student: answer),
      images: images)
  }

  /// - Returns: a reply for each request; nil if it has failed.
  private func ask(_ asked: [(GenerationRequest, [InputImage])], _ phase: String) async throws
    -> [GenerationResult?]
  {
    let asked = asked.map { request, images in
      var request = request
      request.sampling.stops = stops ?? request.sampling.stops
      return (request, images)
    }
    @Sendable func answer() async throws -> [JobOutcome] {
      try await reporter.map(asked, phase, unit: "judgments") {
        try await backend.answer($0.0, images: $0.1).outcome
      }
    }
    let outcomes: [JobOutcome]
    do {
      // If every reply is stored, the endpoint is not even checked.
      let addresses = Set(asked.map { Digest(of: $0.0) })
      if let client, try backend.ledger.known(Array(addresses)) != addresses {
        outcomes = try await backend.watching(client, reporter, answer)
      } else {
        outcomes = try await answer()
      }
    } catch {
      throw aboutJudge(error)
    }
    let failures = outcomes.compactMap { if case .failure(let reason) = $0 { reason } else { nil } }
    if let first = failures.first {
      reporter.warning("\(failures.count) requests to the judge have failed, such as: \(first)")
    }
    return outcomes.map { if case .success(let result) = $0 { result } else { nil } }
  }
}

extension EvaluationJudge.Trial {
  /// - Parameter outcome: nil if the judge was not tested.
  fileprivate init(_ outcome: JudgeTrial.Outcome?) {
    guard let outcome else {
      self.init(
        scores: .expected,
        note: "the judge was not tested, because too few questions have different images and "
          + "references")
      return
    }
    let check = outcome.check
    if outcome.used == .agreement {
      let found =
        2 * check.unread > check.pairs
        ? "it gives no scores for \(check.unread) of \(check.pairs) test pairs"
        : "it prefers a reference to that of another question in \(check.agreed) of "
          + "\(check.pairs) test pairs, which may be chance, and its choice is the same in both "
          + "orders in \(check.consistent)"
      self.init(scores: nil, note: "the judge has failed its test: \(found). Use a stronger judge")
    } else if outcome.used == .preference {
      self.init(
        scores: outcome.used,
        note: "the judge gives no scores, so it was asked which answer is better. The winner gets "
          + "up to 10 and the loser at least 1, which is not comparable with published scores")
    } else if outcome.isLenient {
      self.init(
        scores: outcome.used,
        note: "the judge is lenient, so even poor replies come close to 100 %: in "
          + "\(outcome.acceptedWrongAnswers) of \(check.pairs) test pairs, the reference of "
          + "another question scores almost as high as the right one")
    } else {
      self.init(scores: outcome.used, note: nil)
    }
  }
}

/// Rewords a message about a teacher's endpoint for a judge's, which has options of its own.
package func aboutJudge(_ message: String) -> String {
  message.replacing("--teacher-", with: "--judge-").replacing("`teacher_", with: "`judge_")
    .replacing("the teacher", with: "the judge").replacing(" in a new run,", with: "")
}

private func aboutJudge(_ error: any Error) -> any Error {
  switch ComdError(error) {
  case .invalidInput(let message): ComdError.invalidInput(aboutJudge(message))
  case .failed(let message): ComdError.failed(aboutJudge(message))
  case .invalidSettings, .unanswered, .stopped: error
  }
}
