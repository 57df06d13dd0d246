import ComdCoordinatorCore
package import ComdCoordinatorRuntime
package import ComdMessages
import ComdOpenEndedRules
import ComdSettings
package import ComdSharedRules
import ComdStore
import Logging

// The steps that all recipes share when they get training data from the teacher.

/// Fewer examples than this are too few to learn from.
package let trainingExamplesMin = 12

extension RunContext {
  /// Has the teacher answer an iteration's new training data, as far as the limits allow.
  ///
  /// - Parameter given: how many examples are new to the student without these answers, such as
  ///   labels.
  /// - Throws: `Budget.End.limit` if a limit leaves too few new examples for a training run.
  package func askTeacher(_ new: Requests, given: Int) async throws {
    // The user should learn of a low token limit before all answers are paid for.
    var answers = 0
    var truncated = 0
    var hasWarned = false
    let unit = new.array.unit == .image ? "images" : "instructions"
    let stage = Stage("Asking the teacher", unit: unit)
    let maxMissing = max(0, new.count + given - trainingExamplesMin)
    let limit = try await ask(new, as: stage, maxMissing: maxMissing) { _, answer in
      answers += 1
      if answer.stop.isTruncated { truncated += 1 }
      guard !hasWarned, truncated >= 10, 10 * truncated >= answers else { return }
      hasWarned = true
      await show(
        .warning(
          "\(truncated) of the teacher's first \(answers) answers were truncated. For complete "
            + "answers, stop this run, raise --max-new-tokens, and start a new run"))
    }
    if let limit { try store.setFact(Fact.reachedLimit, limit.name) }
  }

  /// Selects the candidates that the teacher answers next: at random, or those on which the student
  /// has the smallest margins. A candidate that the student cannot answer is never selected.
  ///
  /// - Parameters:
  ///   - record: the name of a candidate, for error messages.
  ///   - request: asks the student about a candidate.
  /// - Returns: `count` of the candidates, or all if there are fewer, in their order.
  package func select<Candidate>(
    _ count: Int, from candidates: [Candidate], by method: Method, iteration: Int,
    record: @escaping (Candidate) -> String?, request: @escaping (Candidate) -> GenerationRequest
  ) async throws -> [Candidate] {
    var margins = Dictionary(uniqueKeysWithValues: candidates.indices.map { ($0, Float(0)) })
    if method.selection != .random, count < candidates.count {
      margins = try await self.margins(
        of: candidates, iteration: iteration, record: record, request: request)
    }
    let seed = Seeds(run: method.seed).selection(iteration: iteration)
    return method.selection.select(count, margins: margins, seed: seed).map { candidates[$0] }
  }

  /// Has the student answer an iteration's candidates.
  ///
  /// - Returns: `GenerationResult.margin` by the candidate's index, for those that the student has
  ///   answered. It is infinite if the answer has no logprobs, so that the candidate ranks last.
  package func margins<Candidate>(
    of candidates: [Candidate], iteration: Int, record: @escaping (Candidate) -> String?,
    request: @escaping (Candidate) -> GenerationRequest
  ) async throws -> [Int: Float] {
    let array = JobArray.candidates(iteration: iteration)
    try await ask(
      Requests(
        array, count: candidates.count, record: { record(candidates[$0]) },
        request: { request(candidates[$0]) }),
      as: Stage("Selecting training data", unit: "candidates"))
    let margins = try store.results(of: array).filter { candidates.indices.contains($0.key) }
      .mapValues { $0.margin ?? .infinity }
    let unknown = margins.values.count(where: \.isInfinite)
    if 2 * unknown > margins.count {
      await show(
        .warning(
          "\(unknown) of the student's \(margins.count) answers to candidates are empty or have no "
            + "logprobs, so they are selected last, at random. `method.selection: random` saves "
            + "this work"))
    }
    return margins
  }
}

extension Preparation {
  /// Says how the later iterations select their training data, or that `selection` has no effect.
  package func logSelection(of perIteration: Int, from candidates: Int) {
    let isByMargin = settings.method.selection == .margin
    if candidates > 0 {
      let rule = isByMargin ? "by margin" : "at random; `selection: margin` lets the student choose"
      log.notice(
        """
        each of the \(settings.method.iterations - 1) later iterations selects \(perIteration) \
        more from \(candidates) candidates, \(rule)
        """)
    } else if isByMargin, settings.method.iterations > 1 {
      log.warning(
        """
        `selection: margin` has no effect: it needs a task with more images, or a file with more \
        instructions, than max_teacher_requests covers
        """)
    }
  }
}
