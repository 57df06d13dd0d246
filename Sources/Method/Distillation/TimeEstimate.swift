/// A run's duration with one worker: the jobs of each phase and iteration, times their cost.
///
/// The costs come from trials on small subsets of the inputs, which are measured or computed from
/// FLOPs. Each phase has a fixed cost and a cost per instruction; two trials of different sizes
/// separate them. The estimate is a range: the lower bound extrapolates the growth between the
/// trials, and the upper bound applies the larger trial's mean time to every instruction.
public struct TimeEstimate: Encodable, Equatable, Sendable {
  public struct Trial: Equatable, Sendable {
    /// The number of conversations in projector pretraining.
    public var conversations: Int
    public var questions: Int
    /// Keyed by phase name, without the iteration number.
    public var seconds: [String: Double]

    public init(conversations: Int, questions: Int, seconds: [String: Double]) {
      self.conversations = conversations
      self.questions = questions
      self.seconds = seconds
    }
  }

  public struct Range: Encodable, Equatable, Sendable {
    public var from: Double
    public var to: Double

    static func + (left: Range, right: Range) -> Range {
      Range(from: left.from + right.from, to: left.to + right.to)
    }
  }

  /// Seconds with one worker. A first instruction is assumed to take as long as an answer.
  public var bootstrapping: Range?
  public var pretraining: Range
  public var firstIteration: Range
  /// All iterations. The lower bound assumes that each later iteration adds the minimum number of
  /// new instructions; the upper bound, as many as the first iteration has, if that is more.
  public var all: Range

  /// - Parameters:
  ///   - trials: the smaller one first; a single one if it covered all inputs, or has no
  ///     fixed costs.
  public init(
    trials: [Trial], conversations: Int, questions: Int, firstInstructions: Int? = nil,
    method: Method
  ) {
    func time(_ phase: String, _ count: Int, of size: (Trial) -> Int) -> Range {
      guard let last = trials.last, let seconds = last.seconds[phase], size(last) > 0 else {
        return Range(from: 0, to: 0)
      }
      let mean = seconds / Double(size(last))
      let most = max(seconds, mean * Double(count))
      guard let first = trials.first, size(first) < size(last) else {
        return Range(from: most, to: most)
      }
      let growth = (seconds - (first.seconds[phase] ?? 0)) / Double(size(last) - size(first))
      let added = min(max(0, growth), mean) * Double(count - size(last))
      return Range(from: seconds + max(0, added), to: most)
    }
    bootstrapping = firstInstructions.map { time("answering", $0, of: \.questions) }
    pretraining = time("pretraining", conversations, of: \.conversations)
    /// The duration of one iteration, given the total number of instructions in each.
    func duration(_ number: Int, of counts: [Int]) -> Range {
      let all = counts[number]
      let old = number > 0 ? counts[number - 1] : 0
      let assessed = method.assessedCount(in: number + 1, cache: all)
      var range = time("assessing", assessed) {
        method.assessedCount(in: method.iterations, cache: $0.questions)
      }
      if method.trainsOnAllInstructions, old > 0 {
        range = range + time("tuning", old, of: \.questions)
      }
      if all == old { return range }
      return ["answering", "tuning", "augmenting"].map { time($0, all - old, of: \.questions) }
        .reduce(range, +)
    }
    let least = method.instructionsByIteration(first: questions)
    var generous = method
    generous.minNewInstructions = max(method.minNewInstructions ?? 0, questions)
    let most = generous.instructionsByIteration(first: questions)
    firstIteration = least.isEmpty ? Range(from: 0, to: 0) : duration(0, of: least)
    all = pretraining + firstIteration + (bootstrapping ?? Range(from: 0, to: 0))
    for number in least.indices.dropFirst() {
      all.from += duration(number, of: least).from
      all.to += duration(number, of: most).to
    }
  }

  /// The names in JSON, which other programs read.
  private enum CodingKeys: String, CodingKey {
    case bootstrapping, firstIteration, all
    case pretraining = "stage1"
  }
}
