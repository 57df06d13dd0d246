import ComdCoordinatorRuntime
import ComdData
import ComdMessages
import ComdPlatform
import ComdSettings
package import ComdSharedRules
import ComdStore
import Logging

/// Applies `AnswerFilter.all`, then the user's command, to the teacher's answers.
package struct AnswerFiltering {
  /// Takes the place of a file name in the list of skipped records.
  package static let source = "the teacher's answers"

  private let settings: RunSettings
  private let store: RunStore
  private let files: FileDigestCache
  private let log: Logger

  package init(_ preparation: Preparation) {
    settings = preparation.settings
    store = preparation.store
    files = preparation.fileDigests
    log = preparation.log
  }

  /// The answers that a fine-tuning run trains on. It notes the others in `skips`, and counts
  /// the truncated ones for the report.
  ///
  /// - Throws: `FilterCommandError`.
  package func accepted(of answers: [AnsweredInstruction], noting skips: inout SkipReport)
    throws -> [AnsweredInstruction]
  {
    let accepted = try accepted(of: answers, skipping: &skips.skipped)
    let truncated = accepted.count(where: \.isTruncated)
    try store.setFact(Fact.answersTruncated(iteration: skips.training.iteration), "\(truncated)")
    if truncated > 0 {
      log.warning(
        """
        \(truncated) of the teacher's \(accepted.count) answers were truncated at \
        \(settings.maxTokens.answer) tokens; the student is trained on them without an \
        end-of-sequence token. To avoid this, set `filters.truncated`, or raise \
        --max-new-tokens (`max_new_tokens.answer`) in a new run
        """)
    }
    return accepted
  }

  /// The answers to train on. Each of the others is added to `skipped`, with its filter.
  ///
  /// - Throws: `FilterCommandError`.
  func accepted(
    of answers: [AnsweredInstruction], skipping skipped: inout SkippedRecords
  ) throws -> [AnsweredInstruction] {
    var thresholds = settings.filters.thresholds
    // An external trainer would add an end-of-sequence token to a truncated answer.
    if settings.engine?.train != nil { thresholds["truncated"] = 0 }
    // A task has left out refusals already, and a choice may sound like one.
    if settings.task != nil { thresholds["refusal"] = nil }
    warnOfMissingLogprobs(answers)
    func skip(_ item: AnsweredInstruction, by filter: String, _ reason: String? = nil) {
      let answer =
        "the answer to instruction \(item.instruction.id.number), "
        + "\"\(excerpt(item.instruction.text))\", is \"\(excerpt(item.answer))\""
      let details = answer + (reason.map { ": " + excerpt($0) } ?? "")
      skipped.add(DataProblem(file: Self.source, .filtered(by: filter, details)))
    }
    let rejecting = concurrentMap(answers) { [thresholds] in
      AnswerFilter.first(rejecting: $0, thresholds: thresholds)?.name
    }
    var passed: [AnsweredInstruction] = []
    for (item, filter) in zip(answers, rejecting) {
      if item.isBlank {
        skipped.add(DataProblem(file: Self.source, .noAnswer(item.instruction.text)))
      } else if let filter {
        skip(item, by: filter)
      } else {
        passed.append(item)
      }
    }
    guard let command = settings.filters.command, !passed.isEmpty else { return passed }
    log.notice("filters.command: checking \(passed.count) answers")
    let verdicts = try FilterCommand(command: command, settings: settings)
      .verdicts(on: passed, log: log) { files.path(of: $0) ?? $0.hex }
    return zip(passed, verdicts).compactMap { item, verdict in
      if !verdict.keep { skip(item, by: "command", verdict.reason) }
      return verdict.keep ? item : nil
    }
  }

  private func warnOfMissingLogprobs(_ answers: [AnsweredInstruction]) {
    let count = answers.count { $0.logprobs.isEmpty && !$0.isBlank }
    for filter in AnswerFilter.all
    where filter.needsLogprobs && count > 0 && settings.filters.thresholds[filter.name] != nil {
      log.warning(
        """
        filters.\(filter.name): \(count) of \(answers.count) answers pass unchecked, because the \
        teacher returned no logprobs for them
        """)
    }
  }
}

/// The start of a text on one line, for a message.
package func excerpt(_ text: String) -> String {
  let start = text.unicodeScalars.prefix(100).map { $0.value < 0x20 ? " " : String($0) }.joined()
  return start.utf8.count < text.utf8.count ? start + "…" : start
}
