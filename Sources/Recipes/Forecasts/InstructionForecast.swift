import ComdCoordinatorCore
import ComdDistillation
import ComdDomain
import ComdSettings

/// The work of a run without a task, if it goes through all of its iterations.
struct InstructionForecast {
  let settings: RunSettings
  let plan: InstructionPlan
  /// The user's instructions that the first iteration trains on.
  let first: [Instruction]
  let benchmarkRequests: Int
  /// The requests with which the teacher has yet to write those.
  var firstInstructions = 0

  private var method: Method { settings.method }
  private var augments: Bool { plan.augments(under: method) }

  /// The instructions with which the augmentor completes the first pool.
  private var added: Int {
    let images = Set(first.lazy.flatMap(\.images)).count + plan.freshImages.count
    let most = method.newInstructionsMax(pool: first.count, images: images)
    return min(most, method.newInstructions(forRequests: plan.firstPoolRequests))
  }

  /// The size of the cache pool in each iteration.
  private var totals: [Int] {
    var method = method
    method.maxTeacherRequests = plan.requests?.total
    // The paper's rule has no minimum, so assume one variant of each first instruction.
    if method.minNewInstructions == 0, plan.requests == nil { method.minNewInstructions = nil }
    let candidates = plan.requests?.candidates.count ?? 0
    return method.instructionsByIteration(first: first.count + added + candidates)
  }

  private var validationCount: Int {
    plan.validation.count + plan.validationImages.count * method.instructionsPerRequest
  }

  /// The most requests to each model. Unlike `phases`, they assume that every answer is long enough
  /// to need the judge.
  var requests: [ModelRole: Int] {
    var requests: [ModelRole: Int] = [:]
    for phase in phases where phase.role != .judge {
      requests[phase.role, default: 0] += phase.requests
    }
    guard method.scores != .agreement else { return requests }
    let assessed = augments ? zip(1..., totals).map(method.assessedCount).reduce(0, +) : 0
    // The verdict compares the student's validation answers before and after fine-tuning.
    let pairs = assessed + 2 * validationCount
    let judgments = method.requestsForJudgeTrial + PresentationOrder.allCases.count * pairs
    let unused = (method.maxTeacherRequests ?? .max) - requests.values.reduce(0, +)
    requests[.judge] = max(0, min(judgments, unused))
    return requests
  }

  var phases: [PhaseForecast] {
    let totals = totals
    let questions = benchmarkRequests + validationCount
    /// The augmentor's requests for this many instructions.
    func lists(_ instructions: Int) -> Int {
      (instructions + method.instructionsPerRequest - 1) / method.instructionsPerRequest
    }

    // The instructions about one image form one sample, in which they share its tokens.
    let images = Set(first.lazy.flatMap(\.images)).count
    let perImage = images > 0 ? max(1, first.count / images) : 1
    var shape = SampleShape.typical
    shape.textTokens *= perImage
    let student = settings.isExternal(.student) ? nil : try? StudentCost(settings, like: shape)
    /// The student's time for these numbers of instructions.
    func seconds(new: Int = 0, answered: Int = 0, trained: Int = 0) -> Double? {
      guard let student else { return nil }
      let encoding = Double(new) * student.perImage
      let answering = Double(answered) * student.perAnswer
      let training = Double(trained) * Double(settings.finetune.epochs) * student.perSample
      return (encoding + answering + training) / Double(perImage)
    }

    // The student answers each question with and without its image, and once it is fine-tuned,
    // also with another one.
    var phases = [
      PhaseForecast(.bootstrapping, requests: firstInstructions),
      PhaseForecast(
        .augmenting(0), requests: lists(added) + plan.validationImages.count, to: .augmentor),
      PhaseForecast(.pretraining, coreSeconds: settings.hasPretraining ? nil : 0),
      PhaseForecast(
        .evaluating(0), requests: questions,
        coreSeconds: seconds(new: questions, answered: 2 * questions)),
    ]
    for (index, total) in totals.enumerated() {
      let iteration = index + 1
      let new = total - (index > 0 ? totals[index - 1] : 0)
      if index > 0 {
        let writing = PhaseForecast(.augmenting(index), requests: lists(new), to: .augmentor)
        phases.append(augments ? writing : PhaseForecast(.selecting(index)))
      }
      let trained = method.trainsOnAllInstructions ? total : new
      let references = index > 0 ? 0 : first.count { !settings.asksTeacher(about: $0) }
      phases += [
        PhaseForecast(.answering(iteration), requests: max(0, new - references)),
        PhaseForecast(.fineTuning(iteration), coreSeconds: seconds(new: new, trained: trained)),
        PhaseForecast(.evaluating(iteration), coreSeconds: seconds(answered: 3 * questions)),
      ]
      guard augments else { continue }
      let assessed = method.assessedCount(in: iteration, cache: total)
      phases.append(
        PhaseForecast(
          .assessing(iteration), requests: method.judgesShortAnswers ? 2 * assessed : 0, to: .judge,
          coreSeconds: seconds(answered: assessed)))
    }
    return phases
  }
}
