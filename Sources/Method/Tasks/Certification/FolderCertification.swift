import ModelTypes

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
    /// Zero, unless the user has deleted the earlier replies about these images. An invalid reply
    /// that is stored under another number must then not be reused.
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
    case teacher(String, isTruncated: Bool)
    /// The text is nil if the student's reply is invalid.
    case student(String?, teacherFailed: Bool)

    public var text: String? {
      switch self {
      case .human(let text), .teacher(let text, _): text
      case .student(let text, _): text
      }
    }
  }

  public let folder: PredictedFolder
  public private(set) var answers: KnownAnswers
  /// One for each batch, the oldest first.
  private(set) var certifiers: [Certifier] = []
  private var samplesDrawn: UInt32
  private var repetitions: UInt32
  private var requestsLeft: Int?

  /// - Parameters:
  ///   - folder: every image that is in the folder now.
  ///   - history: as the previous call has saved it.
  ///   - requestLimit: how many more images the teacher may be asked about; nil for any number.
  public init(
    _ folder: PredictedFolder, task: ImageTask, answers: KnownAnswers,
    history: CertificationHistory, targets: CertificateTargets, requestLimit: Int?, seed: UInt64
  ) {
    self.folder = folder
    self.answers = answers
    samplesDrawn = min(history.samplesDrawn, .max / 2)
    repetitions = min(history.repetitions, .max / 2)
    requestsLeft = requestLimit.map { max(0, $0) }

    let members = Self.members(of: folder)
    var isNew = members.map { _ in true }
    func add(_ batch: CertificationHistory.Batch?, _ positions: [Int]) {
      if positions.isEmpty { return }
      let own = positions.count == members.count ? members : positions.map { members[$0] }
      certifiers.append(
        Certifier(batch, members: own, of: folder, task: task, targets: targets, seed: seed))
    }
    for batch in history.batches {
      var positions: [Int] = []
      for id in batch.members.ids {
        guard let position = members.position(of: id), isNew[position] else { continue }
        isNew[position] = false
        positions.append(position)
      }
      add(batch, positions.sorted())
    }
    add(nil, members.indices.filter { isNew[$0] })
  }

  /// The images with their IDs, in the order of those.
  private static func members(of folder: PredictedFolder) -> [Certifier.Member] {
    // A sample is about the student's answers, so an image with another answer is a new one.
    var members = (0..<folder.count).map { index in
      let answer = folder.answer(about: index) ?? ""
      return Certifier.Member(id: fnv1a(answer.utf8, after: folder.contents[index]), index: index)
    }
    members.sort { $0.id < $1.id }
    var previous: ImageID?
    var copy: UInt64 = 0
    for position in members.indices {
      let original = members[position].id
      copy = original == previous ? copy + 1 : 0
      previous = original
      var random = SeededRandom(seed: original, "copy", copy)
      members[position].id = random.next()
    }
    members.sort { $0.id < $1.id }
    return members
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
      certifiers[index].takeIn(answers)
      certifiers[index].forgetOutdatedRefusals(answers)
      while true {
        let forecast = openRound(ofBatch: index)
        let round = certifiers[index].openImages
        if round.isEmpty { break }
        try save(history)
        try await request(round, forecast: forecast, ask: ask)
        certifiers[index].takeIn(answers)
        // The round stays open if a limit has left a gap in it.
        if certifiers[index].sample.openRound != nil { break }
      }
    }
    // An answer about a later batch may also be about a copy in an earlier one.
    for index in certifiers.indices { certifiers[index].takeIn(answers) }
    try save(history)
  }

  /// Plans a round, unless an earlier call has left one open.
  ///
  /// - Returns: the requests that the batch is still expected to take.
  private mutating func openRound(ofBatch index: Int) -> Int {
    guard certifiers[index].sample.openRound == nil else { return 0 }
    let isFirstDraw = !certifiers[index].sample.hasDrawn
    if isFirstDraw { certifiers[index].sample.risk = Certificate.risk(after: Int(samplesDrawn)) }
    let forecast = certifiers[index].planRound(answers, requestsLeft: requestsLeft)
    if isFirstDraw, certifiers[index].sample.hasDrawn { samplesDrawn += 1 }
    return forecast
  }

  private mutating func askAgainWhereRepliesAreDeleted(
    ask: Ask, save: (CertificationHistory) throws -> Void
  ) async throws {
    let forgotten = certifiers.flatMap(\.seenMembers).filter { member in
      !answers.covers(folder.contents[member.index])
    }
    if forgotten.isEmpty { return }
    repetitions += 1
    try save(history)
    try await request(forgotten, repetition: Int(repetitions), forecast: 0, ask: ask)
  }

  /// Gets the replies that are not known yet, from the first image on and as far as the limit goes.
  private mutating func request(
    _ members: [Certifier.Member], repetition: Int = 0, forecast: Int, ask: Ask
  ) async throws {
    var contents = Set<ContentID>()
    let unknown = members.filter { member in
      let content = folder.contents[member.index]
      return answers.teacher[content] == nil && contents.insert(content).inserted
    }
    let asked = unknown.prefix(requestsLeft ?? .max).map(\.index)
    if asked.isEmpty { return }
    let forecast = max(asked.count, min(forecast, requestsLeft ?? .max))
    let replies = try await ask(
      Questions(images: asked, repetition: repetition, forecast: forecast))
    for (index, reply) in zip(asked, replies) {
      answers.teacher[folder.contents[index]] = reply
    }
    let isBudgetSpent = replies.contains(nil)
    requestsLeft = isBudgetSpent ? 0 : requestsLeft.map { $0 - asked.count }
  }

  private var history: CertificationHistory {
    var history = CertificationHistory()
    history.batches = certifiers.map(\.batch)
    history.samplesDrawn = samplesDrawn
    history.repetitions = repetitions
    return history
  }

  // MARK: The result

  /// A certificate for each batch that has images without a human label, the oldest first.
  public var certificates: [Certificate] {
    certifiers.map { $0.certificate(answers) }.filter { $0.images > 0 }
  }

  /// The indices of the images that are in a random sample.
  public var drawnImages: Set<Int> {
    Set(
      certifiers.flatMap { certifier in
        certifier.sample.drawn.compactMap(certifier.members.position(of:)).map {
          certifier.members[$0].index
        }
      })
  }

  /// A person's answer takes precedence over the teacher's, and the teacher's over the student's.
  public func finalAnswer(about index: Int) -> FinalAnswer {
    let content = folder.contents[index]
    if let label = answers.labels[content] { return .human(label) }
    switch answers.teacher[content] {
    case .answer(let text, let isTruncated): return .teacher(text, isTruncated: isTruncated)
    case .unanswered: return .student(folder.answer(about: index), teacherFailed: true)
    case nil: return .student(folder.answer(about: index), teacherFailed: false)
    }
  }
}
