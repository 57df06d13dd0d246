import ComdBlobStore
import ComdCoordinatorRuntime
package import ComdMessages
import ComdPlatform
import ComdSharedSteps
import ComdStore
import ComdTask
import ComdTaskRules
package import Foundation

/// `comd review`: a person decides where a run's student and its teacher disagree, and the verdict
/// follows. It holds the run's lock.
package actor ReviewSession {
  private let executor = ThreadExecutor(label: "review")
  package nonisolated var unownedExecutor: UnownedSerialExecutor {
    executor.asUnownedSerialExecutor()
  }

  /// What the page shows. Nothing in `item` tells whose answer is which.
  private struct Page: Encodable {
    struct Item: Encodable {
      var id: String
      var answers: [String]
    }

    var prompt: String
    var choices: [String]?
    var isDocument: Bool
    /// Whether it has a key for "both are right".
    var allowsBoth: Bool
    var item: Item?
    var decided: Int
    var open: Int
    /// Whether more images will come.
    var isBusy: Bool
    /// Whether the decisions show which model is better, or that the class names are.
    var isClear: Bool
    var result: [String]
  }

  /// An image that was drawn, and the address of its request if the answer is valid and complete.
  private struct DrawnImage: Sendable {
    var image: AnsweredImages.Image
    var request: Digest?
  }

  private static let imagesPerRound = 8
  /// No round is drawn while this many disagreements wait for a decision.
  private static let waitingMax = 4
  /// The rounds that each request of the page allows.
  private static let roundsPerRequest = 4

  private let folder: String
  private let store: RunStore
  private let answers: AnsweredImages
  private let task: ImageTask
  private let card: TaskCard
  private let reporter: Reporter
  private var report: RunReport
  private var state: ReviewState
  private var mayDraw = false
  private var wantsSuspects = false
  private var isPublished = true
  /// How many more rounds may be drawn. Each request of the page allows a few, so that the teacher
  /// is not asked while nobody is there.
  private var roundsAllowed = 0
  private var student: Predictor?
  private let device: Device

  package init(run folder: String, on device: Device = .cpu, _ reporter: Reporter) throws {
    self.device = device
    report = try RunReport(runFolder: folder)
    guard report.finished == true,
      let (card, task) = try TaskCard.read(inModel: folder + "/student")
    else {
      throw ComdError.invalidInput(
        "\(folder) is not a finished run of `comd run --prompt` or `comd label`")
    }
    try migrateRun(in: folder, reporter)
    store = try RunStore(folder: folder)
    guard let answers = try AnsweredImages.read(from: store) else {
      throw ComdError.invalidInput("\(folder) does not list its answers yet: rerun its command")
    }
    state = try ReviewState(of: store, answers, task)
    self.task = task
    self.folder = folder
    self.answers = answers
    self.card = card
    self.reporter = reporter
  }

  /// Releases the run's lock. The session cannot be used afterwards.
  package nonisolated func close() { store.close() }

  private var review: Verdict.Review {
    var review = Verdict.Review(task, state.sample(of: answers, task).map(\.answers))
    let hasDrawnImages = review.images > answers.validation.count { $0.teacher != nil }
    if hasDrawnImages, answers.hasSelectedImages { review.favorsStudent = true }
    return review
  }

  /// What the verdict takes in, on the page and in the run's files; nil until the review has begun.
  private var begunReview: Verdict.Review? {
    let disputes = Set(answers.disputes.map(\.digest))
    let hasDecisions = state.decisions.contains { !disputes.contains($0.image.digest) }
    return hasDecisions || !state.drawn.isEmpty ? review : nil
  }

  private var secondOpinion: SecondOpinion? {
    state.review(report.verdict?.secondOpinion, of: answers, task).opinion
  }

  /// Whether this review has shown that the next student should follow the class names.
  private var hasFavoredNames: Bool {
    guard let secondOpinion, !answers.disputes.isEmpty else { return false }
    return secondOpinion.isDecided && secondOpinion.favorsNames
  }

  /// Disputes between the teacher and the class names come first: if the names win, this student is
  /// not worth a review.
  private func open(amongSuspects: Bool = false) -> [AnsweredImages.Image] {
    let disagreements = state.open(of: answers, task, amongSuspects: amongSuspects)
    if amongSuspects { return disagreements }
    return state.review(report.verdict?.secondOpinion, of: answers, task).open + disagreements
  }

  private func path(of name: String) -> String {
    name.hasPrefix("/") ? name : answers.folder + "/" + name
  }

  // MARK: The page

  /// Answers a request of the page.
  ///
  /// - Parameter route: `state`, `decide`, `undo` or `image/DIGEST`; with `suspects/` before it for
  ///   the answers that are most likely wrong. Only `decide` and `undo` have a body.
  /// - Returns: JSON or an image; nil for another route.
  package func answer(_ route: String, body: Data?) throws -> Data? {
    let amongSuspects = route.hasPrefix("suspects/")
    let name = route.trimmingPrefix("suspects/")
    func find(_ id: some StringProtocol) -> AnsweredImages.Image? {
      open(amongSuspects: amongSuspects).first { $0.digest.hex == id }
    }
    switch (name, body) {
    case ("state", nil): wantsSuspects = wantsSuspects || amongSuspects
    case ("undo", _?): try change { _ = $0.decisions.popLast() }
    case ("decide", let body?):
      guard let submitted = try? JSONDecoder().decode(SubmittedDecision.self, from: body),
        submitted.isComplete
      else {
        throw ComdError.invalidInput("expected `id`, and two flags in `right` or `cannotTell`")
      }
      // Otherwise another tab has decided it, or a key was pressed twice.
      if let image = find(submitted.id) {
        let decision = try submitted.decision(about: image, task)
        try change { $0.decisions.append(decision) }
      }
    case (_, nil) where name.hasPrefix("image/"):
      guard let image = find(name.dropFirst("image/".count)),
        let file = try? InputImage(file: path(of: image.name)),
        file.digest == image.digest
      else { return nil }
      return try file.forReview(card.pixelMapping)
    default: return nil
    }
    roundsAllowed = Self.roundsPerRequest
    return try JSONEncoder().encode(page(amongSuspects: amongSuspects))
  }

  private func page(amongSuspects: Bool) -> Page {
    let waiting = open(amongSuspects: amongSuspects)
    let item = waiting.first.map { image in
      let both = [image.teacher ?? "", image.student ?? ""]
      return Page.Item(
        id: image.digest.hex, answers: image.showsTeacherFirst ? both : both.reversed())
    }
    return Page(
      prompt: task.prompt, choices: task.choices?.names, isDocument: task.schema != nil,
      allowsBoth: task.allowsSeveralAnswers, item: item,
      decided: state.decisions.count, open: waiting.count,
      isBusy: amongSuspects ? state.suspects == nil : mayDraw,
      isClear: review.better != nil || hasFavoredNames, result: result)
  }

  /// The state in memory changes only once it is on disk.
  private func change(_ edit: (inout ReviewState) -> Void) throws {
    var next = state
    edit(&next)
    try next.save(in: store)
    state = next
    isPublished = false
    try write(state.labels(task), toFile: folder + "/review-labels.jsonl")
  }

  // MARK: The verdict

  /// The verdict's headline, what the decisions show, and what to do next.
  package var result: [String] {
    let review = review
    var verdict = report.verdict
    verdict?.review = begunReview
    var lines = (verdict?.wording).map { [$0.headline] + $0.review + $0.doubts } ?? []
    if state.decisions.isEmpty, begunReview == nil { lines = ["No image has been reviewed yet."] }
    if hasFavoredNames {
      lines.insert("The zero-shot classifier was right more often than the teacher.", at: 0)
    }
    lines += secondOpinion?.sentences ?? []
    if review.better == nil, !mayDraw, open().isEmpty {
      lines.append(
        "To review more images, rerun the command. New images need --teacher, and count toward "
          + "--max-teacher-requests.")
    }
    if state.decisions.contains(where: { $0.label != nil }) {
      lines.append(
        "To train the next student on the decisions: \(retrainingCommand(after: folder)) "
          + "--labels \(shellWord(folder + "/review-labels.jsonl"))"
      )
    }
    return lines
  }

  /// Puts the review into the run's report and into the student's model card.
  package func publish() throws {
    if isPublished { return }
    let review = begunReview
    report.verdict?.review = review
    try store.setValue(RunStore.reviewFact, review)
    if let secondOpinion {
      report.verdict?.secondOpinion = secondOpinion
      try store.setValue(RunStore.reviewedOpinionFact, secondOpinion)
    }
    try report.updateUsage(from: store)
    try report.save(in: folder)
    try report.verdict?.updateModelCard(at: folder + "/student/README.md")
    isPublished = true
  }

  // MARK: More images

  /// Until it is cancelled: draws images while the page is open and few disagreements wait, and
  /// publishes the verdict.
  ///
  /// - Parameter limit: see `ReviewSampling`.
  package func work(teacher: Teacher?, limit: Int?) async throws {
    isPublished = state.decisions.isEmpty && state.drawn.isEmpty
    mayDraw = teacher != nil
    if !mayDraw, answers.validation.isEmpty, state.drawn.isEmpty {
      reporter.warning("this run has no validation set, so a random sample needs --teacher")
    }
    try await race(
      {
        while true {
          try await self.publish()
          try await self.findSuspects()
          try await Task.sleep(for: .milliseconds(500))
        }
      },
      {
        if let teacher { try await self.draw(from: teacher, limit: limit) }
        while true { try await Task.sleep(for: .seconds(3_600)) }
      })
  }

  private func predictor() throws -> Predictor {
    if let student { return student }
    let plan = try PredictionPlan(
      student: folder + "/student", options: InferenceOptions(device: device), fallback: nil,
      .silent)
    let backend = try plan.load()
    let predictor = try plan.predictor(on: plan.withStoredFeatures(backend) ?? backend)
    student = predictor
    return predictor
  }

  private func draw(from teacher: Teacher, limit: Int?) async throws {
    defer { mayDraw = false }
    defer { refreshReport(of: store, reporter) }
    let allowed = try ReviewSampling(teacher, limit: limit, drawn: state.drawn.count, store)
    let connection = try TeacherConnection(
      allowed.teacher, for: task, card, allowed.budget, on: InferenceOptions().compute(), device,
      reporter)
    guard allowed.images > 0 else {
      return reporter.warning(
        "the request limit is used up, so no images are drawn. To allow further ones, pass "
          + "--max-teacher-requests \(state.drawn.count + ReviewSampling.defaultImages)")
    }
    let candidates = ReviewCandidates(
      run: answers, drawn: state.drawn, reporter: reporter, pixelMapping: card.pixelMapping,
      trainedImages: try TrainedImages.read(ofModelAt: store.folder + "/student"))
    let images = try await candidates.choose(allowed.images)
    reporter.announce(sending: images, of: answers.folder, prompt: task.prompt)
    while roundsAllowed == 0 { try await Task.sleep(for: .milliseconds(200)) }
    do {
      try await connection.watching(reporter) { [images] in
        try await self.draw(images, from: connection.model)
      }
    } catch let end as Budget.End {
      reporter.warning("no more images are drawn: \(end)")
    }
  }

  private func draw(_ images: [InputImage], from teacher: TaskModel) async throws {
    let student = try predictor()
    for start in stride(from: 0, to: images.count, by: Self.imagesPerRound) {
      while !needsRound { try await Task.sleep(for: .milliseconds(200)) }
      roundsAllowed -= 1
      let round = Array(images[start...].prefix(Self.imagesPerRound))
      let drawn = try await mapConcurrently(round) { image in
        try await self.ask(teacher, and: student, about: image)
      }
      try change { state in
        state.drawn += drawn.map(\.image)
        for one in drawn { state.requests[one.image.digest.hex] = one.request }
      }
    }
  }

  private var needsRound: Bool {
    guard roundsAllowed > 0 else { return false }
    // Once the result is clear, only a person who continues causes requests.
    let isClear = review.better != nil
    return open().count < (isClear ? 1 : Self.waitingMax)
  }

  private nonisolated func ask(
    _ teacher: TaskModel, and student: Predictor, about input: InputImage
  )
    async throws -> DrawnImage
  {
    var drawn = DrawnImage(image: AnsweredImages.Image(name: input.name, digest: input.digest))
    do {
      let attempt = try await teacher.attempt(input)
      let answer = try attempt.validAnswer(about: input)
      // A choice or a document is complete even at the token limit.
      if answer.isTruncated, teacher.task.answer == .text {
        drawn.image.isIncomplete = true
      } else {
        drawn.image.teacher = answer.text
        drawn.request = Digest(of: attempt.request)
      }
      drawn.image.student = try? await student.predict(input).get().answer
      try Task.checkCancellation()
    } catch ComdError.unanswered(let problem) {
      reporter.warning("skipped \(problem)")
    }
    return drawn
  }

  private func findSuspects() async throws {
    guard wantsSuspects, state.suspects == nil else { return }
    let images = (answers.training + answers.evaluated).filter {
      $0.label == nil && $0.teacher != nil
    }
    let student = try predictor()
    let files = images.map { (path: path(of: $0.name), digest: $0.digest) }
    let predictions = try await reporter.map(files, "predicting", unit: "images") {
      file -> Prediction? in
      // The teacher's answer is about the content that the file had in the run.
      guard let image = try? InputImage(file: file.path), image.digest == file.digest else {
        return nil
      }
      return try? await student.predict(image).get()
    }
    try Task.checkCancellation()
    var suspects: [(image: AnsweredImages.Image, confidence: Double)] = []
    for (var image, prediction) in zip(images, predictions) {
      guard let prediction, !task.agree(prediction.answer, image.teacher ?? "") else { continue }
      image.student = prediction.answer
      suspects.append((image, prediction.confidence ?? 0))
    }
    suspects.sort { $0.confidence > $1.confidence }
    try change { $0.suspects = suspects.map(\.image) }
  }
}
