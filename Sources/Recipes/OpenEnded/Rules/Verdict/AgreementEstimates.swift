import ComdData

// The confidence intervals of a verdict's agreements, which allow for unmeasured answers.

extension InstructionVerdict.Part {
  init(_ questions: [InstructionVerdict.Question], after iteration: Int, tail: Double) {
    overall = .init("all", on: questions, after: iteration, tail: tail, matchedTail: tail)
    // The skills share a risk of 5 % of beating the matched control by chance.
    let bySkill = InstructionVerdict.bySkill(questions)
    let matchedTail = min(tail, 2 * tail / Double(bySkill.count))
    skills = bySkill.map { name, items in
      let asked = items.map { questions[$0] }
      return .init(name, on: asked, after: iteration, tail: tail, matchedTail: matchedTail)
    }
    skills.sort { ($1.after.value, $0.name) < ($0.after.value, $1.name) }
  }
}

extension InstructionVerdict.Agreement {
  fileprivate init(
    _ name: String, on asked: [InstructionVerdict.Question], after iteration: Int, tail: Double,
    matchedTail: Double
  ) {
    self.name = name
    questions = asked.count
    before = asked.estimate(tail: tail) { ($0.answers[0], nil) }
    after = asked.estimate(tail: tail) { ($0.answers[iteration], nil) }
    change = asked.estimate(tail: tail) { ($0.answers[iteration], $0.answers[0]) }
      .moved(to: after.value - before.value)
    guard asked.contains(where: { $0.control != nil }) else { return }
    // A question without an image is its own control.
    let control = asked.estimate(tail: tail) { ($0.control ?? $0.answers[iteration], nil) }
    let gain = asked.estimate(tail: tail) {
      ($0.answers[iteration], $0.control ?? $0.answers[iteration])
    }
    self.control = control
    gainOverControl = gain.moved(to: after.value - control.value)

    guard asked.contains(where: { $0.matched != nil }) else { return }
    // Each question is paired with as many matches, and those pairs are not independent.
    let repeats = MatchedImages.matchesMax
    let pairs = asked.enumerated().flatMap { position, question in
      (0..<repeats).map { rank -> InstructionVerdict.Question in
        var pair = question
        pair.group = question.group ?? -1 - position
        pair.control = question.matched.flatMap { $0.dropFirst(rank).first ?? $0.first }
        return pair
      }
    }
    let matched = pairs.estimate(tail: matchedTail, repeats: repeats) {
      ($0.control ?? $0.answers[iteration], nil)
    }
    let matchedGain = pairs.estimate(tail: matchedTail, repeats: repeats) {
      ($0.answers[iteration], $0.control ?? $0.answers[iteration])
    }
    matchedControl = matched
    gainOverMatchedControl = matchedGain.moved(to: after.value - matched.value)
  }
}

extension Estimate {
  /// With a judged sample, a paired difference weights the questions otherwise than its two terms
  /// do. This gives it their difference as its value, and an interval that holds for both values.
  fileprivate func moved(to difference: Double) -> Estimate {
    let shift = difference - value
    guard abs(shift) > 1e-9 else { return self }
    return Estimate(
      value: difference, lower: max(-1, lower + min(0, shift)), upper: min(1, upper + max(0, shift))
    )
  }
}

extension [InstructionVerdict.Question] {
  typealias Answer = InstructionVerdict.Answer

  /// The mean agreement of one answer to each question, or its gain over a baseline.
  ///
  /// The judge reads a random sample of the questions that need it, which stands for the rest of
  /// them. Any other unmeasured answer counts as a disagreement, and the interval reaches from the
  /// case that is worst for the student to the best. That includes those of the sample without
  /// scores, because a judge does not fail at random.
  ///
  /// - Parameter repeats: how often each question occurs.
  func estimate(
    tail: Double, repeats: Int = 1, _ select: (Element) -> (answer: Answer, baseline: Answer?)
  )
    -> Estimate
  {
    let rows = map { question in
      let (answer, baseline) = select(question)
      return Row(answer: answer, baseline: baseline, group: question.group)
    }
    let unasked = rows.count { $0.grader == .nobody }
    let sampled = rows.count(where: \.isSampled)
    let hasSample =
      rows.count { $0.grader == .judge } >= repeats * InstructionVerdict.judgedSampleMin
    let counted = hasSample ? rows.filter { $0.grader != .nobody } : rows
    let sampleWeight = hasSample ? Double(sampled + unasked) / Double(sampled) : 1
    func estimate(of value: (Row) -> Double) -> Estimate {
      let observations = counted.map {
        Estimate.Observation(value($0), group: $0.group, weight: $0.isSampled ? sampleWeight : 1)
      }
      return rows[0].baseline == nil
        ? Estimate(ofCredits: observations, tail: tail)
        : Estimate(ofChanges: observations, tail: tail)
    }
    let measured = estimate(of: \.value)
    if counted.allSatisfy({ $0.range.lowerBound == $0.range.upperBound }) { return measured }
    let worst = estimate(of: \.range.lowerBound)
    let best = estimate(of: \.range.upperBound)
    return Estimate(value: measured.value, lower: worst.lower, upper: best.upper)
  }

  private struct Row {
    var answer: Answer
    var baseline: Answer?
    var group: Int?

    /// Two equal answers agree with the teacher equally, whether or not they are measured.
    private var isTie: Bool { answer == baseline }

    var value: Double { answer.agreement - (baseline?.agreement ?? 0) }

    /// The values that are possible.
    var range: ClosedRange<Double> {
      if isTie { return 0...0 }
      let lowest = baseline?.isMeasured == false ? value - 1 : value
      let highest = answer.isMeasured ? value : value + 1
      return lowest...highest
    }

    var grader: Answer.Grader {
      let graders = isTie ? [] : [answer.gradedBy, baseline?.gradedBy]
      let leastKnownFirst: [Answer.Grader] = [.nobody, .judgeWithoutScores, .judge]
      return leastKnownFirst.first { graders.contains($0) } ?? .rules
    }

    var isSampled: Bool { grader == .judge || grader == .judgeWithoutScores }
  }
}
