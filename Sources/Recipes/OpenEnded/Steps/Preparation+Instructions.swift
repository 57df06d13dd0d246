import ComdCoordinatorRuntime
import ComdData
import ComdMessages
import ComdOpenEndedRules
import ComdSettings
import ComdSharedRules
import ComdSharedSteps
import ComdStore
import Logging

extension Preparation {
  /// The imported pool (eq. 4), with IDs in the order of the file. The examples that name no image
  /// come last.
  ///
  /// - Parameter benchmarks: those examples are not asked about their images.
  func readInstructions(for models: PromptedModels, benchmarks: [EvaluationQuestion] = []) throws
    -> ImportedPool
  {
    let file = settings.data.instructions
    let (records, total, skipped) = try readRecords(for: models)
    var read = records
    var images = try imagesForGeneralExamples(of: &read, models, benchmarks: benchmarks)
    var drafts = read.drafts
    let examples = UserExamples(read.examples)
    let repeated = removeRepetitions(from: &drafts)
    let earlier = try earlierRun(for: read, benchmarks: benchmarks)
    if let limit = settings.data.instructionsLimit, limit < drafts.count {
      var random = SeededRandom(seed: settings.method.seed, "instructions limit")
      let kept = random.shuffled(Array(drafts.indices)).prefix(limit).sorted()
      drafts = kept.map { drafts[$0] }
    }
    let given = drafts.count
    if let earlier { withhold(for: earlier, from: &drafts, &images) }
    let count = try validationCount(among: drafts, of: given, examples, after: earlier)
    let trained = earlier?.trainingImages ?? []
    let related = count > 0 ? relatedImages(of: drafts, and: trained) : nil
    let (held, withheld) = try holdOut(count, of: drafts, related, trained: trained)
    let trainedOn = drafts.indices.filter { !withheld.contains($0) }
    var imported = ImportedPool(
      instructions: Pools(imported: trainedOn.map { drafts[$0] }).cache,
      validation: held.sorted().map { drafts[$0] }, records: total, skipped: skipped,
      repeated: repeated, related: related)
    imported.examples = read.examples
    imported.earlier = earlier
    if let images { try addGeneralExamples(examples, about: images, to: &imported) }
    if imported.instructions.isEmpty, earlier == nil {
      throw PreparationError.noInstructions(file: file, first: skipped.records.first)
    }
    log.notice(
      """
      \(lastPart(of: file)) gives \(imported.instructions.count) instructions for training, and \
      \(imported.validation.count) for validation
      """)
    tellOfLeaks(withheld.count - held.count, "instructions are")
    tell(of: imported.instructions, examples)
    return imported
  }

  private func readRecords(for models: PromptedModels) throws
    -> (read: ReadInstructions, total: Int, skipped: SkippedRecords)
  {
    let file = settings.data.instructions
    let records = InstructionFile(file, encoding: settings.reading.encoding)
    var read = ReadInstructions(isJSON: records.isJSON)
    var skipped = SkippedRecords(phase: "instructions")
    // Records that are used without some of their messages; they do not count as invalid.
    var partial = SkippedRecords(phase: "instructions-in-part")
    let total = try reader.forEach(of: file, records, skipping: &skipped) {
      record, images, skipped in
      var problems: [DataProblem.Kind] = []
      var drafts: [InstructionDraft] = []
      var followUps: [Message<Digest>] = []
      for (turn, question) in record.questions.enumerated() {
        // Its length is checked once the teacher has given the answers before it.
        if settings.turns == .context, let followUp = question.asFollowUp(images) {
          followUps.append(followUp)
          continue
        }
        let messages =
          settings.turns == .split ? question.alone(images) : question.withContext(images)
        if let problem = tooLong(messages, for: models) {
          // Later questions have at least this context, so they need not be tokenized.
          let next = record.questions.dropFirst(turn + 1).first
          let isContext = settings.turns == .context && next?.asFollowUp(images) != nil
          let endsRecord =
            isContext
            || next != nil && tooLong(messages.dropLast() + [.user("")], for: models) != nil
          problems += repeatElement(problem, count: endsRecord ? record.questions.count - turn : 1)
          if endsRecord { break }
          continue
        }
        drafts.append(
          InstructionDraft(
            messages: messages, reference: question.reference, type: record.type,
            lineage: .imported(record: record.name, turn: turn)))
      }
      read.add(drafts, followedBy: followUps, isForEveryImage: record.isForEveryImage)
      func problem(_ kind: DataProblem.Kind) -> DataProblem {
        DataProblem(file: file, record: record.number, line: record.line, kind)
      }
      if problems.count == record.questions.count {
        skipped.add(problem(problems[0]))
      } else if !problems.isEmpty {
        partial.add(problem(.turnsTooLong(problems.count, of: record.questions.count)))
      } else if record.hasGreeting {
        partial.add(problem(.greeting))
      }
    }
    try partial.finish(of: total, atMost: 1, in: folder, log)
    try skipped.finish(of: total, atMost: settings.reading.badRecords, in: folder, log)
    return (read, total, skipped)
  }

  /// How many of the instructions are held out. Their follow-ups are held out with them.
  ///
  /// - Parameter given: their number, with those that are in the earlier validation set.
  private func validationCount(
    among drafts: [InstructionDraft], of given: Int, _ examples: UserExamples,
    after earlier: EarlierRun?
  ) throws -> Int {
    var count = settings.data.validationSize(of: given)
    if settings.data.validationSize == nil, let limit = settings.method.maxTeacherRequests {
      let turns = drafts.count + examples.followUpCount(of: drafts.lazy.map(\.instruction))
      count = min(count, limit / 5 * drafts.count / max(1, turns))
    }
    count = max(0, count - (earlier?.validation.count ?? 0))
    // The examples that name no image make up the rest.
    if !examples.general.isEmpty { return min(count, drafts.count) / 2 }
    if count > drafts.count / 2, !drafts.isEmpty {
      throw PreparationError.validationSetTooLarge(count, of: drafts.count)
    }
    return count
  }

  /// Keeps only the first of the instructions that would ask the teacher the same about the same
  /// images. Those that are trained on with their own answers cost nothing, and all stay.
  ///
  /// - Returns: how many are removed.
  private func removeRepetitions(from drafts: inout [InstructionDraft]) -> Int {
    var seen: Set<[Message<Digest>]> = []
    let distinct = drafts.filter { draft in
      !settings.asksTeacher(about: draft.instruction)
        || seen.insert(draft.instruction.messages).inserted
    }
    let repeated = drafts.count - distinct.count
    if repeated > 0 {
      log.notice("\(repeated) instructions are duplicates of earlier ones, so each is asked once")
    }
    drafts = distinct
    return repeated
  }

  /// The indices of the validation instructions, and of all that are not trained on.
  ///
  /// - Parameter trained: the images of an earlier run's answers.
  private func holdOut(
    _ count: Int, of drafts: [InstructionDraft], _ related: RelatedImages?, trained: Set<Digest>
  ) throws -> (selected: Set<Int>, withheld: Set<Int>) {
    let groups = Set(trained.compactMap { related?.group(of: $0) })
    let alike = drafts.lazy.flatMap(\.images).filter {
      !groups.isEmpty && related?.group(of: $0).map(groups.contains) == true
    }
    let trainedBefore = try settings.imagesKnownToStudent().union(trained).union(alike)
    let split = ComdOpenEndedRules.validation(
      count, of: drafts, seed: settings.method.seed, trainedBefore: trainedBefore
    ) { related?.group(of: $0) }
    let held = split.selected
    let known = trainedBefore.intersection(drafts.lazy.flatMap(\.images)).count
    guard known > 0, count > 0 else { return split }
    let reason = "an earlier student was trained on \(known) of the instructions' images"
    if held.count < count {
      log.warning(
        """
        \(reason), so only \(held.count) instructions are left for validation instead of \(count). \
        To measure this student on more, add new images
        """)
    } else {
      log.notice("\(reason), so these are not used for validation")
    }
    return split
  }

  private func tell(of pool: [Instruction], _ examples: UserExamples) {
    let shown = pool.count { !$0.images.isEmpty }
    if shown == 0 {
      log.warning(
        """
        none of the \(pool.count) instructions has an image, so the student is fine-tuned on text \
        alone. Questions without an image are asked about those in \(settings.data.images) if it \
        has any, the models can see them, and a JSON file has no answers
        """)
    } else if shown < pool.count {
      log.notice(
        """
        \(pool.count - shown) of the training instructions have no image, so they are asked \
        as text alone
        """
      )
    }
    if settings.reading.instructionsPerImage != nil,
      (try? store.fact(Fact.firstInstructions)) == nil
    {
      log.notice(
        """
        using the existing \(settings.data.instructions), which is about \
        \(Set(pool.flatMap(\.images)).count) training images; delete it to generate instructions \
        for more
        """)
    }
    let followUps =
      pool.count { $0.explicitMessages?.isFollowUp == true } + examples.followUpCount(of: pool)
    if followUps > 0 {
      log.notice(
        """
        \(followUps) instructions are asked with their earlier turns as context; \
        `method.turns: split` asks them alone
        """)
    }
    let references = pool.count { $0.reference != nil }
    if settings.answers == .references {
      log.log(
        level: references == 0 ? .warning : .notice,
        """
        \(references) instructions have a reference answer to train on; the teacher answers the \
        other \(pool.count - references)
        """)
    } else if references > 0 {
      log.notice(
        """
        \(references) instructions have a reference answer; `method.answers: references` trains \
        on it instead of the teacher's
        """)
    }
  }
}
