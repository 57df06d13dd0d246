import ComdCoordinatorCore
import ComdMessages
import ComdOpenEndedRules
import ComdSettings
import ComdSharedRules
import ComdSharedSteps

/// The work of a run without a task, if it goes through all of its iterations.
struct InstructionForecast {
  let settings: RunSettings
  let plan: InstructionPlan
  /// The user's instructions that the first iteration trains on.
  let first: [Instruction]
  let benchmarkRequests: Int
  /// The requests with which the teacher has yet to write those.
  let firstInstructions: Int
  /// The requests that complete the first pool, if the teacher writes their answers too.
  private let firstPoolLists: [AugmentorRequest]
  /// Otherwise, the examples that name no image are asked about further images.
  private let dealt: [Instruction]
  private let examples: UserExamples

  private static let tokensOfShortTurn = 25
  private static let wordsOfSentence = 12

  private var method: Method { settings.method }
  private var augments: Bool { plan.augments(under: method) }

  init(
    settings: RunSettings, plan: InstructionPlan, first: [Instruction], benchmarkRequests: Int,
    firstInstructions: Int = 0
  ) {
    self.settings = settings
    self.plan = plan
    self.first = first
    self.benchmarkRequests = benchmarkRequests
    self.firstInstructions = firstInstructions
    var pools = Pools()
    pools.refresh(withNumbered: first)
    var lists = plan.firstPoolLists(settings.method, pools)
    // Long answers need the judge, and a teacher that writes conversations can usually be one.
    if plan.writesConversations == true, !plan.validation.isEmpty {
      let reserved = VerdictJudge.reserveMax(of: plan, settings.method)
      if reserved >= VerdictJudge.requestsForRelativeScore {
        lists = lists.within(
          plan.listRequests(besides: reserved, settings.method), unansweredFraction: 0)
      }
    }
    firstPoolLists = lists
    examples = plan.userExamples
    dealt = settings.method.dealtInstructions(
      examples, to: pools, fresh: plan.freshImages,
      limit: firstPoolLists.isEmpty ? plan.firstPoolRequests : 0
    ).map(\.instruction)
  }

  /// The instructions that are new in an iteration, and the requests that they take.
  private struct Addition {
    var instructions: Int
    var writing = 0
    var answering = 0
    /// How many of those requests have several answers, and how many answers they have in all.
    var lists = 0
    var listed = 0

    /// What a random sample of these instructions is like, if it takes this many requests.
    func sample(requests: Int) -> Addition {
      func part(of count: Int) -> Int { count * min(requests, answering) / max(1, answering) }
      return Addition(
        instructions: part(of: instructions), answering: part(of: answering),
        lists: part(of: lists), listed: part(of: listed))
    }
  }

  private var images: Int { Set(first.lazy.flatMap(\.images)).count + plan.freshImages.count }

  /// The user's instructions in the first iteration.
  private var given: Addition {
    let open = plan.unanswered(first)
    var given = asked(open)
    given.instructions += first.count - open.count
    return given
  }

  /// The user's other instructions, from which the later iterations select.
  private var candidates: Addition { asked((plan.requests?.candidates ?? []).map(\.instruction)) }

  private func asked(_ instructions: [Instruction]) -> Addition {
    let groups = method.answerGroups(of: instructions.lazy.filter(settings.asksTeacher))
    let lists = groups.filter { $0.count > 1 }
    let followUps = examples.followUpCount(of: instructions)
    return Addition(
      instructions: instructions.count + followUps, answering: groups.count + followUps,
      lists: lists.count,
      listed: lists.joined().count)
  }

  /// The instructions with which the first pool is completed.
  private var added: Addition {
    let lists = firstPoolLists.filter(\.includesAnswers)
    if lists.isEmpty {
      var single = method
      if method.writesAnswers { single = method.withoutAnswerLists }
      let turns = dealt.count + examples.followUpCount(of: dealt)
      let hasSources = !first.allSatisfy(examples.isForEveryImage)
      let most =
        hasSources ? single.newInstructionsMax(pool: first.count + dealt.count, images: images) : 0
      let affordable = single.newInstructions(forRequests: plan.firstPoolRequests - turns)
      var addition = written(min(most, affordable), single)
      addition.instructions += turns
      addition.answering += turns
      return addition
    }
    let instructions = firstPoolLists.map(\.sources.count).reduce(0, +)
    let listed = lists.map(\.sources.count).reduce(0, +)
    return Addition(
      instructions: instructions, writing: firstPoolLists.count, answering: instructions - listed,
      lists: lists.count, listed: listed)
  }

  private func written(_ count: Int, _ method: Method) -> Addition {
    let perRequest = method.writesAnswers ? method.answersPerRequest : method.instructionsPerRequest
    let requests = (count + perRequest - 1) / perRequest
    guard method.writesAnswers else {
      return Addition(instructions: count, writing: requests, answering: count)
    }
    return Addition(instructions: count, writing: requests, lists: requests, listed: count)
  }

  /// What each iteration after the first adds.
  private var later: [Addition] {
    if let requests = plan.requests, !augments {
      let selected = candidates.sample(requests: requests.perIteration)
      let iterations = selected.answering > 0 ? max(0, method.iterations - 1) : 0
      return Array(repeating: selected, count: iterations)
    }
    // Each iteration asks the examples that name no image about as many further images.
    if !dealt.isEmpty, plan.requests != nil, method.asksAboutNewImages {
      return Array(repeating: added, count: max(0, method.iterations - 1))
    }
    let writesConversations = plan.writesConversations == true
    let writesAnswers =
      method.writesAnswers && (writesConversations || first.contains(where: \.suitsAnswerList))
    var method = writesAnswers ? method : method.withoutAnswerLists
    // Long answers leave room for fewer turns.
    if writesConversations, added.lists > 0 {
      method.answersPerRequest = max(2, added.listed / added.lists)
    }
    method.maxTeacherRequests = plan.requests?.total
    // The paper's rule has no minimum, so assume one variant of each first instruction.
    if method.minNewInstructions == 0, plan.requests == nil { method.minNewInstructions = nil }
    let given = given
    let added = added
    let firstRequests = given.answering + added.answering + (writesAnswers ? added.writing : 0)
    let counts = method.laterInstructions(
      after: given.instructions + added.instructions, requests: writesAnswers ? firstRequests : nil,
      images: images)
    return counts.map { written($0, method) }
  }

  /// The size of the cache pool in each iteration.
  private var totals: [Int] {
    if method.iterations == 0 { return [] }
    return later.reduce(into: [given.instructions + added.instructions]) { totals, addition in
      totals.append(totals[totals.count - 1] + addition.instructions)
    }
  }

  /// What the lists of answers take; nil if the run has none. A token is about four bytes of text.
  var lists: AnswerListForecast? {
    let writesConversations = plan.writesConversations == true
    let given = given
    let written = [added] + later
    let pairs = written.map(\.listed).reduce(0, +)
    let pairLists = written.map(\.lists).reduce(0, +)
    guard given.lists + pairLists > 0, method.iterations > 0 else { return nil }
    let suitable = writesConversations ? first : first.filter(\.suitsAnswerList)
    let questionTokens = suitable.map(\.text.utf8.count).reduce(0, +) / max(1, suitable.count) / 4
    // The tokens of the prompt's wording, of an item's number, and of a short labeled answer.
    let wording = 120
    let number = 3
    let answer = 3
    let items = given.listed + pairs
    let writtenQuestions = written.filter { $0.writing > 0 }.map(\.listed).reduce(0, +)
    var forecast = AnswerListForecast(
      lists: given.lists + pairLists, answers: items,
      promptTokens: (given.lists + pairLists) * wording + items * (number + questionTokens),
      replyTokens: items * (number + answer) + writtenQuestions * questionTokens)
    if writesConversations {
      // What a conversation adds: to the wording, as JSON around a sentence, and for a paragraph.
      let (longerWording, sentence, paragraph) = (110, 25, 80)
      let turns = firstPoolLists.compactMap(\.turns).joined()
      let long = pairs * turns.count(where: \.isLong) / max(1, turns.count)
      forecast.promptTokens += pairLists * longerWording
      forecast.replyTokens += pairs * sentence + long * paragraph
    }
    return forecast
  }

  /// The instructions of an iteration's random share, on which the student competes.
  private var compared: Int {
    guard let requests = plan.requests, plan.selectsByMargin(under: method) else { return 0 }
    return candidates.sample(requests: requests.randomRequests).instructions
  }

  /// The instructions that the student answers after an iteration, to choose those of the next.
  private func scored(after iteration: Int) -> Int {
    guard let requests = plan.requests, plan.selectsByMargin(under: method) else { return 0 }
    let candidates = candidates
    let toChoose = requests.perIteration - requests.randomRequests
    let taken = (method.iterations - 1) * requests.randomRequests + (iteration - 1) * toChoose
    let left = max(0, candidates.answering - taken)
    return candidates.sample(requests: min(left, method.candidateCount(for: toChoose))).instructions
  }

  /// Lists have only short answers, unlike conversations.
  private var hasShortAnswers: Bool {
    plan.writesConversations != true && firstPoolLists.contains(where: \.includesAnswers)
  }

  /// The replayed answers that join some taught ones.
  private func replayedCount(beside answers: Int, about images: Int) -> Int {
    guard method.replays, self.images > 0 else { return 0 }
    let words = answers * (hasShortAnswers ? 1 : Self.wordsOfSentence)
    let share = Replay.share(ofAnswers: answers, words: words)
    return min(Int(share * Double(answers)), Replay.perImageMax * images)
  }

  private var validationCount: Int {
    plan.validation.count + plan.validationFollowUps + plan.validationImages.count
      * method.instructionsPerRequest
  }

  /// The most requests to each model. Unlike `phases`, they assume that every answer is long enough
  /// to need the judge.
  var requests: [ModelRole: Int] {
    var requests: [ModelRole: Int] = [:]
    for phase in phases where phase.role != .judge {
      requests[phase.role, default: 0] += phase.requests
    }
    guard method.scores != .agreement else { return requests }
    let assessed =
      augments ? zip(1..., totals).map(method.assessedCount).reduce(0, +) : totals.count * compared
    let orders = PresentationOrder.allCases.count
    let limit = method.maxTeacherRequests ?? .max
    // The verdict's judge reads the answers before and after fine-tuning, and the control's.
    let read = 3 * orders * validationCount
    let share = max(limit / 5, VerdictJudge.requestsForRelativeScore)
    let verdict = read > 0 ? min(share, method.requestsForJudgeTrial + read) : 0
    let judgments = verdict + (assessed > 0 ? method.requestsForJudgeTrial + orders * assessed : 0)
    let earlier = plan.growth.map { $0.requests + $0.validation.count } ?? 0
    let unused = limit - earlier - requests.values.reduce(0, +)
    requests[.judge] = max(0, min(judgments, unused))
    return requests
  }

  var phases: [PhaseForecast] {
    let totals = totals
    let questions = benchmarkRequests + validationCount
    let given = given
    let added = added
    let later = later
    let checks =
      plan.growth?.lists == nil ? min(lists?.answers ?? 0, method.requestsForListTrial) : 0

    // The instructions about one image form one sample, in which they share its tokens.
    let images = Set(first.lazy.flatMap(\.images) + firstPoolLists.flatMap(\.images)).count
    let shown = given.instructions + (firstPoolLists.isEmpty ? 0 : added.instructions)
    let perImage = images > 0 ? min(method.turnsMax, max(1, shown / images)) : 1
    var shape = SampleShape.typical
    if hasShortAnswers { shape.textTokens = Self.tokensOfShortTurn }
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
        .augmenting(0),
        requests: (added.lists > 0 ? 0 : added.writing) + plan.validationImages.count,
        to: .augmentor),
      PhaseForecast(.pretraining, coreSeconds: settings.hasPretraining ? nil : 0),
      PhaseForecast(
        .evaluating(0), requests: questions - (plan.growth?.validation.count ?? 0),
        coreSeconds: seconds(new: questions, answered: 2 * questions)),
      PhaseForecast(.answering(0), requests: added.lists > 0 ? added.writing : 0, to: .augmentor),
    ]
    let compared = compared
    // A candidate's image is encoded when it is first scored.
    let candidateCount = max(1, plan.requests?.candidates.count ?? 0)
    var neverScored = candidateCount
    for (index, total) in totals.enumerated() {
      let iteration = index + 1
      let new = total - (index > 0 ? totals[index - 1] : 0)
      if index > 0 {
        let scored = scored(after: index)
        let firstScored = scored * neverScored / candidateCount
        neverScored -= firstScored
        let selecting = PhaseForecast(
          .selecting(index), coreSeconds: seconds(new: firstScored, answered: scored))
        let writing = PhaseForecast(
          .augmenting(index), requests: later[index - 1].writing, to: .augmentor)
        phases.append(augments ? writing : selecting)
      }
      let trained = method.trainsOnAllInstructions ? total : new
      let answering =
        index > 0 ? later[index - 1].answering : given.answering + added.answering + checks
      phases.append(PhaseForecast(.answering(iteration), requests: answering))
      if compared > 0 {
        phases.append(
          PhaseForecast(.assessing(iteration), to: .judge, coreSeconds: seconds(answered: compared))
        )
      }
      let unencoded = index > 0 && compared > 0 ? compared : new
      let replayed = replayedCount(beside: trained, about: trained / perImage)
      if replayed > 0 {
        // Replay is the first to need the features of the new images.
        let answering = seconds(
          new: unencoded, answered: replayedCount(beside: new, about: new / perImage))
        phases.append(PhaseForecast(.replaying(iteration), coreSeconds: answering))
      }
      phases += [
        PhaseForecast(
          .fineTuning(iteration),
          coreSeconds: seconds(new: replayed > 0 ? 0 : unencoded, trained: trained + replayed),
          workersMax: settings.fineTuning(samples: (trained + replayed) / perImage).workersMax),
        PhaseForecast(
          .evaluating(iteration),
          coreSeconds: seconds(answered: 3 * questions + MatchedImages.matchesMax * validationCount)
        ),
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
