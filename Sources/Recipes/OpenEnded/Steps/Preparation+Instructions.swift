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
  /// The imported pool (eq. 4), with IDs in the order of the file.
  func readInstructions(for models: PromptedModels) throws -> ImportedPool {
    let file = settings.data.instructions
    var drafts: [InstructionDraft] = []
    var skipped = SkippedRecords(phase: "instructions")
    // Records that are used without some of their messages; they do not count as invalid.
    var partial = SkippedRecords(phase: "instructions-in-part")
    let total = try reader.forEach(
      of: file, InstructionFile(file, encoding: settings.reading.encoding), skipping: &skipped
    ) { record, images, skipped in
      var problems: [DataProblem.Kind] = []
      for (turn, question) in record.questions.enumerated() {
        let messages =
          settings.turns == .split ? question.alone(images) : question.withContext(images)
        if let problem = tooLong(messages, for: models) {
          // Later questions have at least this context, so they need not be tokenized.
          let endsRecord =
            turn + 1 < record.questions.count
            && tooLong(messages.dropLast() + [.user("")], for: models) != nil
          problems += repeatElement(problem, count: endsRecord ? record.questions.count - turn : 1)
          if endsRecord { break }
          continue
        }
        drafts.append(
          InstructionDraft(
            messages: messages, reference: question.reference, type: record.type,
            lineage: .imported(record: record.name, turn: turn)))
      }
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
    let repeated = removeRepetitions(from: &drafts)
    if let limit = settings.data.instructionsLimit, limit < drafts.count {
      var random = SeededRandom(seed: settings.method.seed, "instructions limit")
      let kept = random.shuffled(Array(drafts.indices)).prefix(limit).sorted()
      drafts = kept.map { drafts[$0] }
    }
    var count = settings.data.validationSize(of: drafts.count)
    if settings.data.validationSize == nil, let limit = settings.method.maxTeacherRequests {
      count = min(count, limit / 5)
    }
    if count > drafts.count / 2, !drafts.isEmpty {
      throw PreparationError.validationSetTooLarge(count, of: drafts.count)
    }
    let related = count > 0 ? relatedImages(of: drafts) : nil
    let (held, withheld) = try holdOut(count, of: drafts, related)
    let trainedOn = drafts.indices.filter { !withheld.contains($0) }
    let pool = Pools(imported: trainedOn.map { drafts[$0] }).cache
    if pool.isEmpty {
      throw PreparationError.noInstructions(file: file, first: skipped.records.first)
    }
    log.notice(
      """
      \(lastPart(of: file)) gives \(pool.count) instructions for training, and \(held.count) for \
      validation
      """)
    tellOfLeaks(withheld.count - held.count, "instructions are")
    tell(of: pool)
    return ImportedPool(
      instructions: pool, validation: held.sorted().map { drafts[$0] }, records: total,
      skipped: skipped, repeated: repeated, related: related)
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
  private func holdOut(_ count: Int, of drafts: [InstructionDraft], _ related: RelatedImages?)
    throws -> (selected: Set<Int>, withheld: Set<Int>)
  {
    let trainedBefore = try settings.imagesKnownToStudent()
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

  private func tell(of pool: [Instruction]) {
    let shown = pool.count { !$0.images.isEmpty }
    if shown == 0 {
      log.warning(
        """
        none of the \(pool.count) instructions has an image, so the student is fine-tuned on text \
        alone. To use your images, name one in each record: {"image": "1.jpg", "question": "…"}
        """)
    } else if shown < pool.count {
      log.notice("\(pool.count - shown) of the training instructions have no image")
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
    let followUps = pool.count { $0.explicitMessages?.contains { $0.role == .assistant } == true }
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
