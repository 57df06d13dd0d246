import ComdDistillation
import ComdDomain
import ComdSettings
import ComdStore
import Logging

/// What a run without a task decides when it starts, besides its first pool.
struct InstructionPlan: Codable, Sendable {
  /// Some of the user's instructions, on which no student is trained.
  var validation: [EvaluationQuestion] = []
  /// Images about which the augmentor writes further validation questions.
  var validationImages: [Digest] = []
  /// How many validation images were found to look like training images.
  var lookalikes: Int?
  /// Images that no instruction uses yet, in the order in which new instructions take them.
  var freshImages: [Digest] = []
  /// Nil if the run has no limit on requests.
  var requests: RequestPlan?
  /// The requests with which a small first pool is completed.
  var firstPoolRequests = 0

  var completesFirstInstructions: Bool { firstPoolRequests > 0 || !validationImages.isEmpty }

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
    guard method.writesAnswers, firstPoolRequests > 0 else { return [] }
    return method.augmentorRequests(
      from: imported, assessments: [:], fresh: freshImages, limit: firstPoolRequests, iteration: 0
    ) { _ in true }
  }

  /// The images that may be trained on, besides those of the first pool.
  var laterImages: [Digest] { freshImages + (requests?.candidates.flatMap(\.images) ?? []) }

  /// Whether a plan from a run's folder, which anybody may have written, is safe to compute with.
  var isPlausible: Bool {
    let planned = requests.map { [$0.total, $0.perIteration, $0.listChecks] } ?? []
    let counts = planned + [firstPoolRequests]
    return counts.allSatisfy((0...TaskSettings.maxTeacherRequestsRange.upperBound).contains)
  }

  /// The user's validation questions, and those that the augmentor has written so far.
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
    plan.validation = imported.validation.map { EvaluationQuestion($0.instruction) }
    let evaluated = benchmarks + plan.validation
    plan.requests = try requestPlan(
      for: &pool, firstInstructions: firstInstructions, evaluated: evaluated.count)
    let candidates = settings.method.answerGroups(
      of: (plan.requests?.candidates ?? []).lazy.map(\.instruction))
    logSelection(of: plan.requests?.perIteration ?? 0, from: candidates.count)

    plan.freshImages = try freshImages(for: pool, plan.requests, without: evaluated)
    plan.completeFirstInstructions(
      pool, settings, trainedBefore: try settings.imagesKnownToStudent())
    announce(plan)
    plan.lookalikes = checkForLookalikes(
      validation: plan.validation.flatMap(\.images) + plan.validationImages,
      training: pool.flatMap(\.images) + plan.laterImages)
    return (pool, plan)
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
    let questions = plan.validation.count + generatedQuestions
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
  fileprivate mutating func completeFirstInstructions(
    _ pool: [Instruction], _ settings: RunSettings, trainedBefore: Set<Digest>
  ) {
    let method = settings.method
    // Without unused images, further instructions are left to later iterations, if there are any.
    let reusesImages =
      method.iterations == 1 && method.asksAboutNewImages && pool.contains { $0.images.count == 1 }
    guard var total = requests?.total, !freshImages.isEmpty || reusesImages else { return }
    let answers = settings.requests(toAnswer: pool, under: method)
    let perImage = method.instructionsPerRequest

    // Captioned images cannot validate a student that is pretrained on them.
    let mayHoldOut = settings.data.validationSize == nil && !settings.hasPretraining
    if mayHoldOut {
      let missing = DataSettings.usefulValidationSize - validation.count
      // Beside lists, these requests are a larger part of the limit, but not of the cost.
      let parts = method.writesAnswers ? 4 : 8
      let affordable = (total - answers - method.requestsReservedForJudge) / parts
      let images = max(0, min(min(missing, affordable) / perImage, freshImages.count / 5))
      validationImages = freshImages.filter { !trainedBefore.contains($0) }.suffix(images)
      freshImages.removeAll(where: Set(validationImages).contains)
      total -= validationImages.count * (perImage + 1)
      requests?.total = total
    }

    let unused = (total - method.requestsReservedForJudge) / method.iterations - answers
    if 10 * unused > answers { firstPoolRequests = unused }
  }
}
