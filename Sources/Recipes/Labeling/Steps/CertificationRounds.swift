import ComdCoordinatorCore
import ComdCoordinatorRuntime
import ComdMessages
import ComdSettings
import ComdSharedRules
import ComdSharedSteps
import ComdStore
import ComdTask
import ComdTaskRules
import Foundation
import Logging

/// Connects a `FolderCertification`, which only decides, to the run's teacher and its store.
///
/// Each question is a job whose index is the image's content, so the store has the teacher's reply
/// about an image under any name, and in every later call.
final class CertificationRounds {
  /// The fact that names the blob with the `CertificationHistory`.
  private static let historyFact = "certification"

  private let run: RunContext
  private let inputs: RunInputs
  private let task: TaskSettings
  private let targets: CertificateTargets
  private let predictions: any FolderPredictions
  private let training: AnsweredImages
  private let review: ReviewState
  private var history: CertificationHistory
  private var unanswered: UnansweredImages
  /// A call that needs no request leaves a finished run as it is.
  private var hasEnteredPhase = false

  private var store: RunStore { run.store }
  private var settings: RunSettings { inputs.settings }

  var rejectedImages: Set<ContentID> { review.rejectedImages }

  /// - Throws: `StoreError.corrupt` if the run has no student, or a damaged history.
  init(
    _ run: RunContext, _ inputs: RunInputs, _ recipe: LabelingRecipe,
    _ predictions: any FolderPredictions
  ) throws {
    let store = run.store
    guard let training = try AnsweredImages.read(from: store) else {
      throw StoreError.corrupt(path: store.ledger.path, reason: "its student's answers are missing")
    }
    self.run = run
    self.inputs = inputs
    self.predictions = predictions
    self.training = training
    task = recipe.training.task
    targets = recipe.targets
    review = try ReviewState(of: store, training, task.definition)
    unanswered = try UnansweredImages(of: store)
    do {
      let saved = try store.blob(Self.historyFact)
      history = try saved.map { try CertificationHistory(decoding: Data($0)) } ?? .init()
    } catch is DecodingError {
      throw StoreError.corrupt(path: store.ledger.path, reason: "its random sample is unreadable")
    }
  }

  // MARK: Resuming

  /// The certification, at the point where the previous call has left it.
  func resumedCertification() throws -> FolderCertification {
    let answers = try knownAnswers()
    let limits = SpendingLimits(settings)
    return FolderCertification(
      predictions.folder, task: task.definition, answers: answers, history: history,
      targets: targets, limits: limits, requestsLeft: try requestsLeft(after: answers),
      seed: training.seed)
  }

  func save(_ changed: CertificationHistory) throws {
    if changed == history { return }
    history = changed
    try store.replaceBlob(Self.historyFact, with: [UInt8](changed.encoded()))
  }

  /// Collects the answers from earlier rounds, from the training, and from the review.
  private func knownAnswers() throws -> KnownAnswers {
    var replies = try store.results(of: .certificateAnswers).mapValues(reply)
    for index in try store.quarantinedIndices(of: .certificateAnswers) {
      replies[index] = .unanswered
    }
    var known = KnownAnswers()
    for content in predictions.folder.contents {
      if let reply = replies[content.jobLabel.index] { known.teacher[content] = reply }
    }
    for image in training.all + review.drawn {
      let content = image.digest.contentID
      if let answer = image.teacher {
        known.teacher[content] = .answer(answer, isCorrected: image.isCorrected == true)
      }
      if let label = image.label { known.labels[content] = label }
      if image.isIncomplete == true { known.incomplete.insert(content) }
    }
    for decision in review.decisions {
      if let label = decision.label { known.labels[decision.image.digest.contentID] = label }
    }
    return known
  }

  /// About how many requests the limits leave, after all commands on the run; nil for any number.
  private func requestsLeft(after answers: KnownAnswers) throws -> Int? {
    let byReplies = settings.method.maxTeacherRequests.map { $0 - answers.teacher.count }
    let byLedger = try Budget(settings.services, store: store).outlook().answers
    let byJobs = try JobLimit(settings.services, store: store)?.requestsLeft
    return [byReplies, byLedger, byJobs].compactMap(\.self).min()
  }

  // MARK: Asking

  /// See `FolderCertification.Ask`.
  func askTeacher(_ questions: FolderCertification.Questions) async throws -> [TeacherReply?] {
    // Workers can fetch an image once it is hashed, so that precedes the jobs of a resumed round.
    let images = try questions.images.map(image(at:))
    if !hasEnteredPhase {
      try await run.enter(.certifying)
      // The stored replies of an interrupted round have been read, which an empty list makes known.
      try await run.ask([Requests](), toleratesFailures: true)
      hasEnteredPhase = true
    }
    let requests = Requests(
      .certificateAnswers, for: images, index: \.digest.contentID.jobLabel.index,
      record: { $0.name },
      request: { [self] in try request(about: $0.digest, repetition: questions.repetition) })
    try await run.ask(
      requests, as: Stage("Checking with the teacher", unit: "images", endsPhase: false),
      toleratesFailures: true, followedBy: questions.forecast - images.count)

    let jobs = try store.jobs(labeled: images.map(\.digest.contentID.jobLabel))
    return zip(images, jobs).map { image, job in
      if job?.state == .quarantined { return .unanswered }
      // A limit has declined the request if it has no job.
      guard case .done(let result) = job?.state else { return nil }
      let reply = reply(in: result)
      if reply == .unanswered, !settings.hasHumanTeacher {
        let text = String(result.text.prefix(100)).debugDescription
        inputs.log.warning("the teacher gave no valid answer about \(image.name): \(text)")
      }
      return reply
    }
  }

  /// - Throws: `Aborted` if the file is no longer the one that the student has predicted.
  private func image(at index: Int) throws -> AnsweredImages.Image {
    let name = try predictions.imageName(at: index)
    let path = settings.data.images + "/" + name
    guard let digest = try? inputs.preparation.fileDigests.digest(ofFile: path),
      digest.contentID == predictions.folder.contents[index]
    else {
      throw Aborted(description: "\(path) was changed or removed meanwhile; rerun the command")
    }
    return AnsweredImages.Image(name: name, digest: digest)
  }

  private func request(about image: Digest, repetition: Int) throws -> GenerationRequest {
    var request = task.teacherPrompt(in: settings).request(about: image, to: inputs.models.teacher)
    if repetition == 0 { return request }
    // The ledger keeps an invalid reply, too, so a second attempt needs another seed.
    let address = LabeledRequest(image.contentID.jobLabel, request).address
    let earlier = try store.ledger.results(for: [address])[address]
    if earlier.map(reply) == .unanswered { request.sampling.seed = UInt64(repetition) }
    return request
  }

  private func reply(in result: GenerationResult) -> TeacherReply {
    guard let answer = task.definition.answer(in: result, prior: training.teacherPrior) else {
      return .unanswered
    }
    return .answer(answer.text, isTruncated: answer.isTruncated, isCorrected: answer.isCorrected)
  }

  // MARK: Images without an answer

  /// Discards the jobs of the unanswered images that this call sends again: those whose lines the
  /// user has deleted, and those whose requests have failed, unless the targets are met anyway.
  func reopenUnansweredImages() async throws {
    let deleted = try unanswered.deletedByUser()
    try store.discard(unansweredJobs(about: deleted).map(\.job.id))
    try unanswered.unlist(deleted)

    let failed = try unansweredJobs(about: unanswered.neverRetried).filter {
      $0.job.state == .quarantined
    }
    if failed.isEmpty { return }
    var certification = try resumedCertification()
    let isDone = try await certification.certifyWithoutRequests(save: save)
    if isDone, certification.certificates.allSatisfy(\.isMet) { return }
    try store.discard(failed.map(\.job.id))
    try unanswered.markRetried(failed.map(\.content))
  }

  func listUnansweredImages(of certification: FolderCertification) throws {
    let contents = predictions.folder.contents
    var names: [ContentID: String] = [:]
    for index in contents.indices
    where certification.answers.teacher[contents[index]] == .unanswered {
      names[contents[index]] = try predictions.imageName(at: index)
    }
    try unanswered.list(names)
  }

  private func unansweredJobs(about contents: [ContentID]) throws
    -> [(content: ContentID, job: StoredJob)]
  {
    try zip(contents, store.jobs(labeled: contents.map(\.jobLabel))).compactMap { content, job in
      guard let job, job.state != .unfinished else { return nil }
      if case .done(let result) = job.state, reply(in: result) != .unanswered { return nil }
      return (content, job)
    }
  }
}

extension ContentID {
  /// The job that asks the teacher about this content. An index has only 63 bits.
  fileprivate var jobLabel: JobLabel { JobArray.certificateAnswers[Int(self >> 1)] }
}
