import ComdMessages

/// A test that keeps some of the teacher's answers out of the training data (not in the paper).
///
/// To add a filter, add it to `AnswerFilter.all`. Its key under `filters:` in `cluster.yaml`, its
/// line in `comd init` and its count in the report follow from there.
public struct AnswerFilter: Sendable {
  /// The key in `cluster.yaml`, and the name in reports.
  public let name: String
  /// What `score` measures, for `cluster.yaml`.
  public let summary: String
  /// The threshold unless the settings give one; nil disables the filter.
  public let defaultThreshold: Double?
  /// Whether an answer fails, given a threshold from 0 to 1. A filter without a threshold ignores
  /// it.
  public let rejects: @Sendable (AnsweredInstruction, _ threshold: Double) -> Bool
  /// Whether the setting is a number, and not true or false.
  public var hasThreshold = true
  /// Whether the filter passes every answer that has no logprobs.
  public var needsLogprobs = false

  /// All filters, in the order in which they are applied.
  public static let all = [
    AnswerFilter(
      name: "repetition", summary: "skip if more than this fraction of an answer repeats itself",
      defaultThreshold: 0.5, rejects: { repeatedFraction(of: $0.answer) > $1 }),
    AnswerFilter(
      name: "refusal", summary: "skip answers such as \"I can't help with that\"",
      defaultThreshold: 0, rejects: { answer, _ in isRefusal(answer.answer) }, hasThreshold: false),
    AnswerFilter(
      name: "truncated", summary: "skip answers that reached max_new_tokens.answer",
      defaultThreshold: nil, rejects: { answer, _ in answer.isTruncated }, hasThreshold: false),
    AnswerFilter(
      name: "confidence", summary: "skip if the least likely token's probability is below this",
      defaultThreshold: nil,
      rejects: { answer, threshold in answer.logprobs.contains { probability($0) < threshold } },
      needsLogprobs: true),
  ]

  /// The threshold of each filter that is enabled by default, by name.
  public static var defaults: [String: Double] {
    all.reduce(into: [:]) { $0[$1.name] = $1.defaultThreshold }
  }

  /// The first enabled filter that rejects an answer; nil if the answer passes.
  ///
  /// - Parameter thresholds: those of the enabled filters, by name.
  public static func first(
    rejecting answer: AnsweredInstruction, thresholds: [String: Double]
  ) -> AnswerFilter? {
    all.first { filter in thresholds[filter.name].map { filter.rejects(answer, $0) } ?? false }
  }
}

/// The fraction of a text that a generation loop wrote: the longest span that repeats the text
/// directly before it, for at least three more periods and 40 bytes.
///
/// Exact, adjacent repetition is what distinguishes a loop from a list, a table or JSON, whose
/// items share only their structure. Bytes are compared, because not all scripts have spaces.
/// Periods are at most 512 bytes.
public func repeatedFraction(of text: String) -> Double {
  let bytes = Array(text.utf8)
  var longest = 0
  for period in stride(from: 1, through: min(512, bytes.count / 4), by: 1) {
    var run = 0
    for index in period..<bytes.count {
      run = bytes[index] == bytes[index - period] ? run + 1 : 0
      if run > longest, run >= max(40, 3 * period) { longest = run }
    }
  }
  return longest == 0 ? 0 : Double(longest) / Double(bytes.count)
}

private func probability(_ logprob: Float) -> Double { _exp(Double(logprob)) }
