import ComdData
import ComdMessages
import ComdOpenEndedRules
import ComdSettings
import ComdSharedRules
import ComdSharedSteps
import ComdStore
import Logging

/// What a run without a task decides when it starts, besides its first pool.
struct InstructionPlan: Codable, Sendable {
  /// Some of the user's instructions, on which no student is trained.
  var validation: [EvaluationQuestion] = []
  /// Images about which the augmentor writes further validation questions.
  var validationImages: [Digest] = []
  /// How many validation images look like most others, and so like training images.
  var lookalikes: Int?
  /// Images that no instruction uses yet, in the order in which new instructions take them.
  var freshImages: [Digest] = []
  /// Nil if the run has no limit on requests.
  var requests: RequestPlan?
  /// The requests with which a small first pool is completed.
  var firstPoolRequests = 0
  /// Nil if all of the user's instructions name their images and have their context.
  var examples: [UserExample]?
  /// True if the teacher writes conversations instead of lists of short answers; otherwise nil.
  var writesConversations: Bool?
  /// Nil unless the run grows from an earlier one.
  var growth: Growth?
  /// The number of images in the folder, by which a later run sees that it has more.
  var folderImages: Int?

  var userExamples: UserExamples { UserExamples(examples ?? []) }

  /// Those of `validation` that are not an earlier run's.
  var newValidation: [EvaluationQuestion] {
    Array(validation.dropFirst(growth?.validation.count ?? 0))
  }

  /// Their follow-ups, which join `validation` once the teacher has answered the turns before.
  var validationFollowUps: Int { userExamples.followUpCount(of: newValidation.map(\.messages)) }

  /// Whether the augmentor has written this one of `validationQuestions`.
  func isGenerated(_ question: EvaluationQuestion, item: Int) -> Bool {
    if let earlier = growth?.validation, item < earlier.count { return earlier[item].isGenerated }
    return item >= validation.count && !question.messages.isFollowUp
  }

  var completesFirstInstructions: Bool {
    firstPoolRequests > 0 || !validationImages.isEmpty || validationFollowUps > 0
  }

  /// Whether later iterations get their instructions from the augmentor. They do not if there are
  /// candidates to select from, or if the limit on requests leaves none for the augmentor.
  func augments(under method: Method) -> Bool {
    guard let requests else { return true }
    // A single iteration has no use for difficulties, so it pays only a judge that was asked for.
    return (requests.augments && method.iterations > 1) || method.judgesShortAnswers
  }

  /// Whether the student chooses the instructions of later iterations from the user's.
  func selectsByMargin(under method: Method) -> Bool {
    method.selection == .margin && requests?.candidates.isEmpty == false
  }

  /// The requests that complete the first pool, if the teacher passes its `ListTrial`.
  func firstPoolLists(_ method: Method, _ imported: Pools) -> [AugmentorRequest] {
    guard method.writesAnswers, firstPoolRequests > 0, allowsLists else { return [] }
    return augmentorRequests(method, from: imported, limit: firstPoolRequests, iteration: 0)
  }

  /// What is left for those, once some requests are reserved for the verdict's judge.
  func listRequests(besides reserved: Int, _ method: Method) -> Int {
    firstPoolRequests - min(reserved / max(1, method.iterations), firstPoolRequests / 2)
  }

  /// Only a conversation can have the examples that name no image as they are written. A teacher
  /// that has failed its trial in the earlier run is not tried again.
  var allowsLists: Bool {
    growth?.lists?.isPassed != false
      && (writesConversations == true || userExamples.general.isEmpty)
  }

  /// See `Method.augmentorRequests`.
  ///
  /// - Parameter unanswered: instructions that are of no use as examples.
  func augmentorRequests(
    _ method: Method, from pools: Pools, assessments: [InstructionID: Assessment] = [:],
    unanswered: Set<InstructionID> = [], limit: Int?, iteration: Int
  ) -> [AugmentorRequest] {
    let examples = userExamples
    func isUsable(_ id: InstructionID) -> Bool {
      !unanswered.contains(id) && pools[id].map(examples.isForEveryImage) != true
    }
    guard writesConversations == true, method.writesAnswers else {
      return method.augmentorRequests(
        from: pools, assessments: assessments, fresh: freshImages, limit: limit,
        iteration: iteration, isUsable: isUsable)
    }
    return method.conversationRequests(
      from: pools, like: examples, assessments: assessments, fresh: freshImages, limit: limit,
      iteration: iteration, isUsable: isUsable)
  }

  /// Those of the first pool's instructions that no earlier run has answered.
  func unanswered(_ instructions: [Instruction]) -> [Instruction] {
    guard let answered = growth?.answeredIDs else { return instructions }
    return instructions.filter { !answered.contains($0.id) }
  }

  /// The images that may be trained on, besides those of the first pool.
  var laterImages: [Digest] { freshImages + (requests?.candidates.flatMap(\.images) ?? []) }

  /// Whether a plan from a run's folder, which anybody may have written, is safe to compute with.
  var isPlausible: Bool {
    let planned = requests.map { [$0.total, $0.perIteration, $0.listChecks] } ?? []
    let counts = planned + [firstPoolRequests, growth?.instructions ?? 0, growth?.requests ?? 0]
    return counts.allSatisfy((0...TaskSettings.maxTeacherRequestsRange.upperBound).contains)
  }

  /// The user's validation questions, and those that the run has added so far: their follow-ups,
  /// and the augmentor's questions.
  func validationQuestions(in store: RunStore) throws -> [EvaluationQuestion] {
    let augmented: [EvaluationQuestion]? = try store.value(RunPhase.augmenting(0).name)
    return validation + (augmented ?? [])
  }
}

extension Preparation {
  /// Divides the user's instructions under the limit on requests.
  ///
  /// - Parameter firstInstructions: the requests for them; nil if they are sent already, or not
  ///   needed.
  func planInstructions(
    _ imported: ImportedPool, for models: PromptedModels, benchmarks: [EvaluationQuestion],
    firstInstructions: Int? = nil
  ) throws -> (pool: [Instruction], plan: InstructionPlan) {
    var pool = imported.instructions
    try checkVision(models, asked: pool, [])

    var plan = InstructionPlan()
    let earlier = imported.earlier
    plan.validation =
      (earlier?.validation.map(\.asked) ?? [])
      + imported.validation.map { EvaluationQuestion($0.instruction) }
    let evaluated = benchmarks + plan.validation
    plan.examples = imported.examples.isEmpty ? nil : imported.examples
    // The teacher's own first instructions are no examples of what the user wants.
    if settings.method.writesAnswers, settings.reading.instructionsPerImage == nil,
      prompts.conversation != nil, plan.userExamples.callForConversations(in: pool)
    {
      plan.writesConversations = true
    }
    let listing = listImageFolder(hasGeneralExamples: imported.unusedImages != nil)
    plan.folderImages = listing?.imageCount
    plan.growth = earlier.map {
      Growth(
        answered: [], instructions: 0, requests: $0.requests, validation: $0.validation,
        lists: $0.writesConversations == plan.writesConversations ? $0.lists : nil)
    }
    plan.requests = try requestPlan(
      for: &pool, plan, images: imported.unusedImages?.count ?? 0,
      firstInstructions: firstInstructions,
      evaluated: evaluated.count + plan.validationFollowUps, earlier: earlier)
    // An image that most instructions share, such as a legend, is on both sides on purpose.
    let given = pool.flatMap(\.images) + plan.laterImages
    let heldOut = Set(plan.validation.flatMap(\.images))
      .subtracting(given).subtracting(earlier?.trainingImages ?? [])
    if let related = imported.related {
      removeInstructions(
        about: related.leaks(of: heldOut, among: given, read: thumbnails), &pool, &plan)
    }
    let candidates = settings.method.answerGroups(
      of: (plan.requests?.candidates ?? []).lazy.map(\.instruction))
    logSelection(of: plan.requests?.perIteration ?? 0, from: candidates.count)

    if let earlier { pool = grow(pool, from: earlier, &plan) }
    plan.freshImages =
      try imported.unusedImages
      ?? freshImages(for: pool, plan.requests, in: listing, without: evaluated)
    let related = try completeValidation(of: &plan, heldOut, beside: pool, imported.related)
    announce(plan)
    plan.lookalikes = checkForLookalikes(
      among: heldOut.union(plan.validationImages),
      in: [imported.related, related].compactMap(\.self))
    return (pool, plan)
  }

  /// Adds the earlier run's answered instructions to the first pool.
  private func grow(_ pool: [Instruction], from earlier: EarlierRun, _ plan: inout InstructionPlan)
    -> [Instruction]
  {
    let grown = earlier.extending(pool)
    let answers = earlier.answersByPrompt
    let answered = grown.filter { settings.asksTeacher(about: $0) && answers[$0.messages] != nil }
    plan.growth?.answered = answered.map(\.id.number)
    plan.growth?.instructions = grown.count
    let left = plan.requests.map { ", which leave \($0.total) requests of the limit" }
    log.notice(
      """
      the run keeps \(answered.count) training answers and \(earlier.validation.count) validation \
      questions of the earlier one\(left ?? "")
      """)
    return grown
  }

  /// Takes the instructions about these images out of the first pool and the candidates.
  private func removeInstructions(
    about leaks: Set<Digest>, _ pool: inout [Instruction], _ plan: inout InstructionPlan
  ) {
    if leaks.isEmpty { return }
    let candidates = plan.requests?.candidates ?? []
    let keptCandidates = candidates.filter { leaks.isDisjoint(with: $0.images) }
    let kept = pool.filter { leaks.isDisjoint(with: $0.images) }
    tellOfLeaks(
      pool.count - kept.count + candidates.count - keptCandidates.count, "more instructions are")
    pool = Pools(imported: kept.map(InstructionDraft.init)).cache
    plan.requests?.candidates = keptCandidates
  }

  /// Plans the further validation questions, and keeps the near-duplicates of all validation images
  /// from getting new instructions.
  ///
  /// - Parameter heldOut: the images of the user's validation questions.
  /// - Returns: the groups of the run's images; nil if it has no validation set.
  private func completeValidation(
    of plan: inout InstructionPlan, _ heldOut: Set<Digest>, beside pool: [Instruction],
    _ earlier: RelatedImages?
  ) throws -> RelatedImages? {
    let used = heldOut.sorted() + pool.flatMap(\.images)
    var related = earlier
    if !plan.freshImages.isEmpty, settings.data.validationSize != 0 {
      related = RelatedImages(
        used + plan.freshImages.reversed(), reusing: earlier, read: thumbnails)
    }
    let excluded = try settings.imagesKnownToStudent().union(used)
    plan.completeFirstInstructions(pool, settings) { count in
      Array((related?.validationImages(count, excluding: excluded) ?? []).reversed())
    }
    let leaks =
      related?.leaks(
        of: heldOut.union(plan.validationImages), among: plan.freshImages, read: thumbnails) ?? []
    tellOfLeaks(leaks.count, "images of the folder are")
    plan.freshImages.removeAll(where: leaks.contains)
    return related
  }
}

extension Preparation {
  /// With this many questions, the 95 % interval of the agreement is about 20 points wide.
  private static let fewValidationQuestions = 100

  /// Says what a user may not expect of a run with a limit on requests, before it pays for answers.
  fileprivate func announce(_ plan: InstructionPlan) {
    guard plan.requests != nil else { return }
    let augments = settings.method.iterations > 1 || plan.completesFirstInstructions
    if augments, !plan.freshImages.isEmpty {
      log.notice(
        """
        any image in \(settings.data.images) may be sent to the teacher and used for training, so \
        keep your test images in another folder
        """)
    }
    guard settings.data.validationSize == nil else { return }
    let generatedQuestions = plan.validationImages.count * settings.method.instructionsPerRequest
    let questions = plan.validation.count + plan.validationFollowUps + generatedQuestions
    if questions == 0 {
      log.warning(
        """
        there are too few instructions and images for a validation set, so the run will have no \
        verdict: add images, or set --validation-size (`data.validation_size`)
        """)
    } else if questions < Self.fewValidationQuestions {
      log.notice(
        """
        the validation set will have only about \(questions) questions, so the verdict can detect \
        only a large gain. More images and a higher --max-teacher-requests give a clearer one
        """)
    }
  }
}

extension InstructionPlan {
  /// If the user has few instructions, but more images and requests, the augmentor completes the
  /// validation set, and then gives the first iteration as many requests as any other.
  ///
  /// - Parameter holdOut: chooses up to this many of `freshImages` for validation.
  fileprivate mutating func completeFirstInstructions(
    _ pool: [Instruction], _ settings: RunSettings, holdOut: (Int) -> [Digest]
  ) {
    let method = settings.method
    guard method.iterations > 0 else { return }
    let examples = userExamples
    let hasGeneral = !examples.general.isEmpty
    if hasGeneral, requests == nil {
      // Each image gets the examples for every image, and one of the others.
      let (every, others) = (examples.requests(of: .everyImage), examples.requests(of: .anyImage))
      let images = freshImages.count + Set(unanswered(pool).flatMap(\.images)).count
      firstPoolRequests = images * (every.reduce(0, +) + (others.max() ?? 0))
    }
    // Without unused images, further instructions are left to later iterations, if there are any.
    let reusesImages =
      method.iterations == 1 && method.asksAboutNewImages && pool.contains { $0.images.count == 1 }
    guard var total = requests?.total, !freshImages.isEmpty || reusesImages || hasGeneral else {
      return
    }
    let open = unanswered(pool)
    let answers =
      settings.requests(toAnswer: open, under: method) + examples.followUpCount(of: open)
    let perImage = method.instructionsPerRequest

    // Captioned images cannot validate a student that is pretrained on them.
    let mayHoldOut = settings.data.validationSize == nil && !settings.hasPretraining
    if mayHoldOut, pool.contains(where: { $0.record != nil && !examples.isGeneral($0) }) {
      let missing = DataSettings.usefulValidationSize - validation.count
      // Beside lists, these requests are a larger part of the limit, but not of the cost.
      let parts = method.writesAnswers ? 4 : 8
      let affordable = (total - answers - method.requestsReservedForJudge) / parts
      let images = max(0, min(min(missing, affordable) / perImage, freshImages.count / 5))
      validationImages = holdOut(images)
      freshImages.removeAll(where: Set(validationImages).contains)
      total -= validationImages.count * (perImage + 1)
      requests?.total = total
    }

    let unused = (total - method.requestsReservedForJudge) / method.iterations - answers
    if 10 * unused > answers { firstPoolRequests = unused }
  }
}
