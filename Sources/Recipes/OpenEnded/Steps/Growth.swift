import ComdBlobStore
import ComdCoordinatorRuntime
import ComdData
import ComdMessages
import ComdOpenEndedRules
import ComdSettings
import ComdSharedRules
import ComdSharedSteps
import ComdStore
import Logging

/// What the plan of a run keeps of the `EarlierRun` from which it grows. The answers themselves are
/// recorded with the first pool.
struct Growth: Codable, Sendable {
  /// The numbers of the instructions that have their answer already.
  var answered: [Int64]
  /// The size of the pool with which the run starts.
  var instructions: Int
  /// Those that the answers have taken.
  var requests: Int
  /// These are the first of the run's validation questions.
  var validation: [EarlierRun.Question]
  var lists: ListTrial?

  var answeredIDs: Set<InstructionID> { Set(answered.map(InstructionID.init)) }
}

extension RunStore {
  /// The fact with a digest of the user's examples, which does not depend on how they are saved.
  fileprivate static let examplesFact = "examples_sha256"

  /// What another run can grow from. That is nil for a task, and for a run whose answers a faulty
  /// worker may have given. A run that has not finished passes on only what it was given itself,
  /// and the ledger has its other answers.
  func asEarlierRun() throws -> EarlierRun? {
    guard try taintingWorkers().isEmpty else { return nil }
    guard try phase() == .finished, try fact(Fact.instructionPlan) != nil else {
      return try largeValue(Fact.earlierRun)
    }
    let plan = try instructionPlan()
    let iterations = try iterationsWithInstructions()
    let pool = try iterations.flatMap { try instructions(iteration: $0) }
    let training = try TrainingAnswers(in: self)
    // Only 4.0 and earlier have finished without a record of the accepted answers. They could cut
    // an answer in a list short, so such a run passes on nothing but its replies.
    let hasOldLists = try training.accepted.isEmpty && !listedAnswers().isEmpty
    let accepted = Set(hasOldLists ? [] : training.all.map(\.instruction.id))
    let answers = try teacherAnswers(to: pool.filter { accepted.contains($0.id) })
    let limit = try plan.requests.flatMap { try $0.limit ?? SpendingLimits(of: self).maxRequests }
    var earlier = try EarlierRun(
      inputs(images: plan.folderImages, limit: limit), answers: answers, to: pool,
      validation: validationAnswers(plan))

    let lists = ([0] + iterations).flatMap { iteration -> [JobArray] in
      [
        .listedAnswers(iteration: iteration), .newInstructions(iteration: iteration),
        .answeredInstructions(iteration: iteration),
      ]
    }
    let requests = try (lists + [.firstInstructions, .teacherAnswers]).map {
      try results(of: $0).count
    }
    earlier.requests = requests.reduce(plan.growth?.requests ?? 0, +)
    earlier.lists = try listTrial()
    earlier.writesConversations = plan.writesConversations
    return earlier
  }

  fileprivate func inputs(images: Int?, limit: Int?) throws -> EarlierRun.Inputs {
    let pinned: [String: String] = try value(Fact.pinned) ?? [:]
    return try EarlierRun.Inputs(
      teacher: ledger.pinnedTeacher(), prompts: pinned["content of prompts"],
      instructions: fact(Self.examplesFact), images: images, limit: limit)
  }

  private func validationAnswers(_ plan: InstructionPlan) throws -> [EarlierRun.Question] {
    // The validation set is the last of the evaluation sets.
    let set = try evaluations().map(\.set).max() ?? 0
    let replies = try validationHistory(on: set).bestIteration.map {
      try results(of: .evaluation(.student, set: set, iteration: $0))
    }
    return try plan.validationQuestions(in: self).enumerated().map { item, question in
      EarlierRun.Question(
        question, isGenerated: plan.isGenerated(question, item: item),
        answer: replies?[item].map { Optional($0).answer })
    }
  }

  /// Records the earlier run's answers to the instructions of a first pool.
  func records(of earlier: EarlierRun, in pool: [Instruction], _ growth: Growth) throws -> [Record]
  {
    let answers = earlier.answersByPrompt
    let answered = growth.answeredIDs
    let known = pool.filter { answered.contains($0.id) }.compactMap { instruction in
      answers[instruction.messages].map { (id: instruction.id, answer: $0) }
    }
    try setLargeValue(
      Fact.truncatedEarlierAnswers, known.filter(\.answer.isTruncated).map(\.id.number))
    return known.map { .listedAnswer(to: $0.id, $0.answer.text) }
  }
}

extension Preparation {
  /// The files of the image folder; nil if it cannot be listed, or if the run has no limit.
  /// Such a run grows with its examples alone, unless they name no image.
  func listImageFolder(hasGeneralExamples: Bool) -> ImageListing? {
    guard hasGeneralExamples || settings.method.maxTeacherRequests != nil else { return nil }
    return try? ImageListing(folder: settings.data.images)
  }

  /// The run of `--results-from`, if this one grows from it. With the same data and limit, a run
  /// makes its own plan, so that other settings can be compared with that run's.
  ///
  /// It has nothing about the images and the examples that the user has removed since.
  ///
  /// - Parameter benchmarks: their images are not trained on, unless an example names them.
  func earlierRun(for read: ReadInstructions, benchmarks: [EvaluationQuestion]) throws
    -> EarlierRun?
  {
    let hasOwnExamples = settings.reading.instructionsPerImage == nil
    if hasOwnExamples { try store.setFact(RunStore.examplesFact, read.digest.hex) }
    guard var earlier: EarlierRun = try store.largeValue(Fact.earlierRun) else { return nil }
    let listing = try? ImageListing(folder: settings.data.images)
    let own = try store.inputs(
      images: listing?.imageCount, limit: settings.method.maxTeacherRequests)
    guard own.exceed(earlier.inputs) else { return nil }
    guard own.teacher == earlier.inputs.teacher, own.prompts == earlier.inputs.prompts else {
      log.notice("the earlier run had another teacher or other prompts, so this one starts anew")
      return nil
    }
    if earlier.answers.isEmpty {
      log.warning(
        """
        this run starts anew, because the earlier one has no answers of the teacher that it can \
        keep. If comd 4.0 made that run, first repeat it with its own limit and --results-from
        """)
      return nil
    }

    let used = earlier.trainingImages.union(earlier.validationImages)
    var missing = used.filter { fileDigests.path(of: $0) == nil }
    if !missing.isEmpty, let listing {
      try reader.forEachImage(of: listing.images.map(\.text), "finding the earlier images") {
        if let image = try? $1.get() { missing.remove(image) }
      }
    }
    let tested = Set(benchmarks.flatMap(\.images)).subtracting(read.drafts.lazy.flatMap(\.images))
    remove(from: &earlier, "their images are no longer in \(settings.data.images)") {
      $0.remove(about: missing)
    }
    remove(from: &earlier, "their images are in an evaluation set") { $0.remove(about: tested) }
    if hasOwnExamples {
      remove(from: &earlier, "their examples are no longer in \(settings.data.instructions)") {
        $0.keep(examples: read.drafts + read.examples.map(\.opening))
      }
    }
    return earlier.answers.isEmpty ? nil : earlier
  }

  private func remove(
    from earlier: inout EarlierRun, _ reason: String, _ change: (inout EarlierRun) -> Void
  ) {
    let before = earlier
    change(&earlier)
    let answers = before.answers.count - earlier.answers.count
    let questions = before.validation.count - earlier.validation.count
    if answers + questions == 0 { return }
    log.warning(
      """
      \(answers) training answers and \(questions) validation questions of the earlier run are \
      left out, because \(reason)
      """)
  }

  /// Takes the earlier validation images and their near-duplicates out of the user's instructions
  /// and images. The earlier run's images get no first examples, because they have had their turn.
  func withhold(
    for earlier: EarlierRun, from drafts: inout [InstructionDraft], _ images: inout [Digest]?
  ) {
    let heldOut = earlier.validationImages
    let trained = earlier.trainingImages
    let others = (drafts.flatMap(\.images) + (images ?? [])).filter {
      !heldOut.contains($0) && !trained.contains($0)
    }
    let related = RelatedImages(heldOut.sorted() + others, read: thumbnails)
    let leaks = related.leaks(of: heldOut, among: others, read: thumbnails)
    tellOfLeaks(leaks.count, "new images are")
    let withheld = leaks.union(heldOut)
    let texts = earlier.validation.filter(\.asked.images.isEmpty).map(\.asked.messages.opening)
    drafts.removeAll { [texts = Set(texts)] draft in
      draft.images.isEmpty
        ? texts.contains(draft.instruction.messages.opening)
        : !withheld.isDisjoint(with: draft.images)
    }
    images?.removeAll { withheld.contains($0) || trained.contains($0) }
  }
}

extension ReadInstructions {
  fileprivate var digest: Digest {
    let prompts =
      drafts.map(\.instruction.messages)
      + examples.map { $0.opening.instruction.messages + $0.followUps }
    let parts = prompts.joined().map { $0.text + $0.images.map(\.hex).joined() }
    return Digest(hashing: parts.joined(separator: "\n").utf8)
  }
}
