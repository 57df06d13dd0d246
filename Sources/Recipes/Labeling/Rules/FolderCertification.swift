public import ComdSharedRules
public import ComdTaskRules

/// One call's work on a folder that a frozen student has predicted: it asks the teacher until a
/// `Certificate` holds, and says who has the last word about each image.
///
/// The images that a call finds new are a *batch*, with a certificate of its own. An image is new
/// if its content is, or if it is a further copy. A moved or renamed file stays in its batch.
///
/// It reads and writes nothing itself, so tests run it on folders in memory.
public struct FolderCertification: Sendable {
  /// What the teacher is asked next.
  public struct Questions: Sendable {
    /// Indices of the folder's images, whose contents all differ.
    public var images: [Int]
    /// Zero, unless the user has deleted the replies about these images to have them sent again.
    /// Each such call has a new number, so that it does not get the old refusal from the ledger.
    public var repetition: Int
    /// The requests that are still expected for the current batch, including these.
    public var forecast: Int
  }

  /// Asks the teacher, and stores its replies for later calls.
  ///
  /// - Returns: a reply for each image; nil where the budget did not allow the request.
  public typealias Ask = (Questions) async throws -> [TeacherReply?]

  /// The answer about an image that goes into the output.
  public enum FinalAnswer: Equatable, Sendable {
    case human(String)
    case teacher(String, isTruncated: Bool, isCorrected: Bool)
    /// The text is nil if the student's reply is invalid.
    case student(String?, teacherFailed: Bool)

    public var text: String? {
      switch self {
      case .human(let text), .teacher(let text, _, _): text
      case .student(let text, _): text
      }
    }
  }

  public let folder: PredictedFolder
  public private(set) var answers: KnownAnswers
  /// There is one certifier for each batch, and the oldest comes first.
  private(set) var certifiers: [Certifier] = []
  private var samplesDrawn: UInt32
  private var repetitions: UInt32
  private var allowance: CertificationAllowance?
  /// Whether the ledger has refused a request of this call, which it may do before the allowance
  /// is used up.
  private var isRefusedByBudget = false

  /// - Parameters:
  ///   - folder: every image that is in the folder now.
  ///   - history: as the previous call has saved it.
  ///   - requestsLeft: an estimate of how many more images the `limits` allow the teacher to be
  ///     asked about; nil for any number. An earlier call's estimate for the same limits takes
  ///     precedence, so that an interruption changes nothing.
  public init(
    _ folder: PredictedFolder, task: ImageTask, answers: KnownAnswers,
    history: CertificationHistory, targets: CertificateTargets, limits: SpendingLimits,
    requestsLeft: Int?, seed: UInt64
  ) {
    self.folder = folder
    self.answers = answers
    // The history is read from a file, and incrementing its counters must not overflow.
    samplesDrawn = min(history.samplesDrawn, .max / 2)
    repetitions = min(history.repetitions, .max / 2)
    if var stored = history.allowance, stored.limits == limits {
      stored.subtractNewReplies(answers)
      allowance = stored
    } else {
      allowance = requestsLeft.map { CertificationAllowance($0, for: limits, answers) }
    }

    certifiers = FolderBatch.divide(folder, continuing: history).map { batch in
      Certifier(
        batch.stored, members: batch.members, of: folder, task: task, targets: targets, seed: seed)
    }
  }

  // MARK: Asking the teacher

  /// Asks the teacher until every batch has reached its targets, cannot reach them, or a limit
  /// ends the work. The older batches come first.
  ///
  /// - Parameter save: stores the history for the next call. If this call is interrupted, the next
  ///   one resumes it from there, with the same result.
  /// - Throws: the errors of `ask` and `save`.
  public mutating func certify(ask: Ask, save: (CertificationHistory) throws -> Void) async throws {
    try await askAgainWhereRepliesAreDeleted(ask: ask, save: save)
    for index in certifiers.indices {
      try await certifyBatch(index, ask: ask, save: save)
    }
    // An answer about a later batch may also be about a copy in an earlier one.
    for index in certifiers.indices { certifiers[index].applyAnswers(answers) }
    try save(history)
  }

  /// Does what `certify` does before its first request, so that the caller need not connect to the
  /// teacher unless there is one.
  ///
  /// - Returns: whether the work is done. If it is not, `certify` resumes it.
  /// - Throws: the errors of `save`.
  public mutating func certifyWithoutRequests(save: (CertificationHistory) throws -> Void)
    async throws -> Bool
  {
    struct TeacherNeeded: Error {}
    do {
      try await certify(ask: { _ in throw TeacherNeeded() }, save: save)
      return true
    } catch is TeacherNeeded {
      return false
    }
  }

  private var requestsLeft: Int? { isRefusedByBudget ? 0 : allowance?.requestsLeft }

  private mutating func certifyBatch(
    _ index: Int, ask: Ask, save: (CertificationHistory) throws -> Void
  ) async throws {
    certifiers[index].applyAnswers(answers)
    certifiers[index].forgetOutdatedRefusals(answers)
    while let round = nextRound(ofBatch: index), !round.images.isEmpty {
      try save(history)
      try await request(round, ask: ask)
      certifiers[index].applyAnswers(answers)
      // The round stays open if a limit has left a gap in it.
      if certifiers[index].sample.openRound != nil { return }
    }
  }

  /// Images that the teacher is asked about together.
  private struct Round {
    var images: [Certifier.Member]
    /// The requests that the batch is expected to take from here on; nil if there is no estimate.
    var forecast: Int?
  }

  /// Returns the round that an earlier call has left open, or else begins one.
  ///
  /// - Returns: nil if the work on the batch has ended.
  private mutating func nextRound(ofBatch index: Int) -> Round? {
    if certifiers[index].sample.openRound != nil {
      return Round(images: certifiers[index].openImages)
    }
    // A sample takes its share of the risk only when it draws its first image.
    let hadDrawn = certifiers[index].sample.hasDrawn
    if !hadDrawn { certifiers[index].sample.risk = Certificate.risk(after: Int(samplesDrawn)) }
    guard let plan = certifiers[index].planRound(answers, requestsLeft: requestsLeft) else {
      return nil
    }
    certifiers[index].beginRound(plan)
    if !hadDrawn, certifiers[index].sample.hasDrawn { samplesDrawn += 1 }
    return Round(images: certifiers[index].openImages, forecast: plan.forecast)
  }

  private mutating func askAgainWhereRepliesAreDeleted(
    ask: Ask, save: (CertificationHistory) throws -> Void
  ) async throws {
    let forgotten = certifiers.flatMap(\.seenMembers).filter { member in
      !answers.covers(folder.contents[member.folderIndex])
    }
    if forgotten.isEmpty { return }
    repetitions += 1
    try save(history)
    try await request(Round(images: forgotten), repetition: Int(repetitions), ask: ask)
  }

  /// Gets the replies that are not known yet, from the first image on and as far as the limit goes.
  private mutating func request(_ round: Round, repetition: Int = 0, ask: Ask) async throws {
    var contents = Set<ContentID>()
    let unknown = round.images.filter { member in
      let content = folder.contents[member.folderIndex]
      return answers.teacher[content] == nil && contents.insert(content).inserted
    }
    let asked = unknown.prefix(requestsLeft ?? unknown.count).map(\.folderIndex)
    if asked.isEmpty { return }
    let forecast = round.forecast ?? asked.count
    let forecastWithinLimit = min(forecast, requestsLeft ?? forecast)
    let expected = max(asked.count, forecastWithinLimit)
    let replies = try await ask(
      Questions(images: asked, repetition: repetition, forecast: expected))
    for (index, reply) in zip(asked, replies) {
      answers.teacher[folder.contents[index]] = reply
    }
    allowance?.subtractNewReplies(answers)
    isRefusedByBudget = isRefusedByBudget || replies.contains(nil)
  }

  private var history: CertificationHistory {
    var history = CertificationHistory()
    history.batches = certifiers.map(\.batch)
    history.samplesDrawn = samplesDrawn
    history.repetitions = repetitions
    history.allowance = allowance
    return history
  }

  // MARK: The result

  /// A certificate for each batch that has images without a human label, the oldest first.
  public var certificates: [Certificate] {
    let all = certifiers.map { certifier in
      var certificate = certifier.certificate(answers)
      certificate.corrections = corrections(among: certifier.members.map(\.folderIndex))
      return certificate
    }
    return all.filter { $0.images > 0 }
  }

  private func corrections(among images: [Int]) -> Corrections? {
    var corrected = 0
    var answered = 0
    for index in images {
      guard case .teacher(_, _, let isCorrected) = finalAnswer(about: index) else { continue }
      answered += 1
      if isCorrected { corrected += 1 }
    }
    return Corrections(count: corrected, of: answered)
  }

  /// The indices of the images that are in a random sample.
  public var drawnImages: Set<Int> {
    Set(
      certifiers.flatMap { certifier in
        certifier.sample.drawn.compactMap(certifier.members.position(of:)).map {
          certifier.members[$0].folderIndex
        }
      })
  }

  /// A person's answer takes precedence over the teacher's, and the teacher's over the student's.
  public func finalAnswer(about index: Int) -> FinalAnswer {
    let content = folder.contents[index]
    if let label = answers.labels[content] { return .human(label) }
    switch answers.teacher[content] {
    case .answer(let text, let isTruncated, let isCorrected):
      return .teacher(text, isTruncated: isTruncated, isCorrected: isCorrected)
    case .unanswered: return .student(folder.answer(about: index), teacherFailed: true)
    case nil: return .student(folder.answer(about: index), teacherFailed: false)
    }
  }
}
