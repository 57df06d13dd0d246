import ComdCoordinatorRuntime
import ComdMessages
import ComdOpenEndedRules
import ComdSettings
import ComdSharedRules
import ComdSharedSteps

/// The instructions that wait for the judge. A *judgment* is one reply of the judge about a pair of
/// answers, and an instruction's *assessment* needs one in each order.
///
/// - Source: Li et al. 2023, eq. 5.
struct PendingAssessments {
  /// What the judge has said about a pair so far.
  private struct Entry {
    var pair: AnswerPair
    var progress: JudgmentProgress
  }

  private struct Question {
    var order: PresentationOrder
    var attempt: Int
  }

  private let inputs: RunInputs
  private let scores: ScoreSource
  private let iteration: Int
  private let stream: RequestStream
  /// The key is the instruction's index in its job arrays.
  private var entries: [Int: Entry] = [:]
  private var openQuestions: [JobLabel: Question] = [:]

  init(_ inputs: RunInputs, scores: ScoreSource, iteration: Int, on stream: RequestStream) {
    self.inputs = inputs
    self.scores = scores
    self.iteration = iteration
    self.stream = stream
  }

  /// Adds the requests to the stream, whose replies belong in `receive`.
  mutating func askInBothOrders(about pair: AnswerPair) {
    let method = inputs.settings.method
    let progress = JudgmentProgress(attemptsMax: method.judgeAttempts, threshold: method.threshold)
    entries[pair.instruction.id.jobIndex] = Entry(pair: pair, progress: progress)
    for order in PresentationOrder.allCases {
      ask(Question(order: order, attempt: 1), about: pair)
    }
  }

  /// Takes the judge's reply, and asks again if it has no scores.
  ///
  /// - Returns: the instruction's assessment, if this reply completes it.
  mutating func receive(_ reply: RequestStream.Reply) -> Assessment? {
    let index = reply.label.index
    guard let question = openQuestions.removeValue(forKey: reply.label) else { return nil }
    // The other order may have ended the assessment, by using up its attempts.
    guard var entry = entries[index] else { return nil }

    let step = entry.progress.receive(
      reply.result?.text, scores: reply.result?.scores, order: question.order,
      attempt: question.attempt)
    entries[index] = entry
    switch step {
    case .wait:
      return nil
    case .ask(let order, let attempt):
      ask(Question(order: order, attempt: attempt), about: entry.pair)
      return nil
    case .done(let assessment):
      entries[index] = nil
      return assessment
    }
  }

  private mutating func ask(_ question: Question, about pair: AnswerPair) {
    let array = JobArray.judgments(
      iteration: iteration, order: question.order, attempt: question.attempt)
    let label = array[pair.instruction.id.jobIndex]
    let request = inputs.requests.judgment(
      of: pair, order: question.order, scores: scores, iteration: iteration,
      attempt: question.attempt)
    openQuestions[label] = question
    stream.add(label, request)
  }
}
