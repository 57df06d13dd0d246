import ComdBlobStore
package import ComdCoordinatorRuntime
package import ComdMessages
import ComdOpenEndedRules
import ComdSettings
import ComdSharedRules
import ComdSharedSteps
import ComdStore

/// A few instructions of a run that has been planned, on which the teacher can be tried.
package struct InstructionSample: PreviewSample {
  /// One of the user's instructions, or else the request with which the teacher writes one.
  enum Source: Sendable {
    case given(Instruction)
    case toWrite(BootstrapPlan.Item)
    /// A validation question of the earlier run, whose answer is in the ledger.
    case answered(EvaluationQuestion)

    var images: [Digest] {
      switch self {
      case .given(let instruction): instruction.images
      case .toWrite(let item): [item.image]
      case .answered(let question): question.images
      }
    }
  }

  package struct Item: Sendable {
    fileprivate let source: Source
    package let images: [InputImage]
  }

  /// An item with the teacher's replies.
  package struct Example: Sendable {
    package var images: [InputImage]
    /// Each is nil if the teacher's reply is unusable; `problem` then says why.
    package var instruction: Instruction?
    package var answer: String?
    package var problem: String?
    package var promptTokens: Int?
  }

  /// Random training instructions, each about other images.
  package let items: [Item]
  /// A run that has started has planned its requests, and may have none left for the sample.
  package let hasStarted: Bool
  package let budget: Budget
  private let list: AugmentorRequest?
  private let inputs: RunInputs

  init(_ sources: [Source], list: AugmentorRequest?, _ inputs: RunInputs) throws {
    self.list = list
    let files = inputs.preparation.fileDigests
    self.inputs = inputs
    items = sources.map { Item(source: $0, images: $0.images.map(files.inputImage)) }
    hasStarted = try inputs.store.hasStarted()
    budget = Budget(inputs.settings.services, store: inputs.store)
  }

  package var hasList: Bool { list != nil }

  /// The length of the teacher's reply, if that list is a conversation that it has written.
  package func conversationBytes() throws -> Int? {
    guard let list, list.turns != nil else { return nil }
    let address = Digest(of: inputs.requests.newInstructions(list, iteration: 0))
    guard let reply = try budget.ledger.results(for: [address])[address],
      list.proposals(in: reply).contains(where: { $0.answer != nil })
    else { return nil }
    return reply.text.utf8.count
  }

  /// Has the teacher answer an item's instruction, which it may first have to write.
  package func example(of item: Item, from teacher: any Backend) async throws -> Example {
    var example = Example(images: item.images)
    do {
      let instruction = try await instruction(of: item, from: teacher)
      example.instruction = instruction
      guard inputs.settings.asksTeacher(about: instruction) else {
        example.answer = instruction.reference
        return example
      }
      var request = inputs.requests.teacherAnswer(to: instruction)
      if case .answered = item.source {
        request = inputs.requests.greedyTeacherAnswer(to: instruction)
      }
      let reply = try await ask(teacher, request, item)
      example.promptTokens = reply.promptTokens
      example.answer = withoutReasoning(reply.text).map(trimmed)
      if reply.stop.isTruncated { example.problem = "the answer reached --max-new-tokens" }
    } catch let unusable as Unusable {
      example.problem = unusable.reason
    }
    return example
  }

  /// Has the teacher write the run's first list of instructions with answers; empty if the run has
  /// no such lists.
  package func listedExamples(from teacher: any Backend) async throws -> [Example] {
    guard let list else { return [] }
    let images = list.images.map(inputs.preparation.fileDigests.inputImage)
    let request = inputs.requests.newInstructions(list, iteration: 0)
    let reply: GenerationResult
    do {
      reply = try await ask(teacher, request, Item(source: .given(list.sources[0]), images: images))
    } catch let unusable as Unusable {
      return [Example(images: images, problem: "no list: " + unusable.reason)]
    }
    let proposals = list.proposals(in: reply)
    var conversation: [Message<Digest>]?
    let written = zip(list.sources, proposals).compactMap { source, proposal -> Example? in
      let context = proposal.turn?.isFollowUp == true ? conversation : []
      conversation = nil
      guard let context, let text = proposal.reply, !text.isEmpty else { return nil }
      let messages = context + [.user(text, images: context.isEmpty ? list.images : [])]
      conversation = proposal.answer.map { messages + [.assistant($0)] }
      let instruction = Instruction(
        id: InstructionID(0), messages: messages, type: source.type,
        lineage: .augmented(from: source.id, iteration: 0))
      let problem = proposal.answer == nil ? "no answer in the list, so it is asked singly" : nil
      return Example(
        images: images, instruction: instruction, answer: proposal.answer, problem: problem)
    }
    let problem = "the reply is no list of questions and answers: " + excerpt(reply.text)
    // A verbatim turn is there whatever the reply says.
    let isList = proposals.contains {
      $0.answer != nil || $0.turn?.isVerbatim != true && $0.reply?.isEmpty == false
    }
    return isList ? written : [Example(images: images, problem: problem)]
  }

  private struct Unusable: Error { let reason: String }

  private func instruction(of item: Item, from teacher: any Backend) async throws -> Instruction {
    switch item.source {
    case .given(let instruction): return instruction
    case .answered(let question): return question.instruction(id: InstructionID(0))
    case .toWrite(let planned):
      let prompts = inputs.preparation.prompts
      let type = prompts.instructionType(ofTurn: planned.turn)
      let result = try await ask(teacher, inputs.requests.firstInstruction(planned), item)
      let reply = FirstReply(
        image: planned.image, turn: planned.turn, type: type, text: result.text,
        isTruncated: result.stop.isTruncated)
      let decisions = admitFirstInstructions(
        [reply], method: inputs.settings.method, prompts: prompts)
      guard let text = decisions[0].instruction else { throw Unusable(reason: "\(decisions[0])") }
      return Instruction(
        id: InstructionID(0), images: [planned.image], text: text, type: type,
        lineage: .imported(record: item.images[0].name, turn: planned.turn))
    }
  }

  private func ask(_ teacher: any Backend, _ request: GenerationRequest, _ item: Item) async throws
    -> GenerationResult
  {
    switch try await teacher.answer(request, images: item.images).outcome {
    case .success(let result): return result
    case .failure(let failure): throw Unusable(reason: "\(failure)")
    case .fineTuned: throw Unusable(reason: "the reply is not a text")
    }
  }
}

extension RunSettings {
  /// The requests that a run with only images keeps back for a preview, and for choosing the
  /// student's resolution. The run cannot reuse those answers, because their seeds depend on ids
  /// that instructions get only when all have been written.
  var previewAnswers: Int {
    guard reading.instructionsPerImage != nil else { return 0 }
    return min(InputTrial.images, (method.maxTeacherRequests ?? .max) / 25)
  }
}

extension FileDigestCache {
  fileprivate func inputImage(_ digest: Digest) -> InputImage {
    InputImage(name: path(of: digest) ?? digest.hex, digest: digest) {
      try self.content(of: digest)
    }
  }
}
