import ComdBlobStore
package import ComdCoordinatorRuntime
import ComdDatasets
import ComdDistillation
package import ComdDomain
package import ComdSettings
import ComdStore
import ComdTasks
package import Logging

/// Plans a run with instructions without starting it, so that the teacher can be tried on a few of
/// them. The replies are stored in the run's ledger.
package final class InstructionPreview: Sendable {
  /// One of the user's instructions, or else the request with which the teacher writes one.
  package struct Item: Sendable {
    fileprivate enum Source {
      case given(Instruction)
      case toWrite(BootstrapPlan.Item)
    }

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
  }

  /// Random training instructions, each about other images.
  package let items: [Item]
  /// The instructions of the first iteration, and the images that they are about.
  package let firstInstructions: Int
  package let firstImages: Int
  package let budget: Budget
  private let inputs: RunInputs

  /// - Parameters:
  ///   - resultsFrom: as for `DistillationProgram`.
  ///   - isQuiet: the run follows at once, and will log its plan itself.
  /// - Precondition: the run has no task, and has not started.
  package init(
    _ settings: RunSettings, runFolder: String, resultsFrom: String?, isQuiet: Bool = false,
    log: Logger
  ) throws {
    var own = log
    if isQuiet { own.logLevel = .error }
    let preparation = try Preparation(settings, runFolder: runFolder, log: own)
    if let resultsFrom { try preparation.importResults(from: resultsFrom, loggingTo: log) }
    inputs = try RunInputs(preparation)
    budget = Budget(settings, store: preparation.store)

    var random = SeededRandom(seed: settings.method.seed, "preview")
    let method = settings.method
    let files = preparation.fileDigests
    let folder = try preparation.readImageFolder(
      for: inputs.models.prompted, evaluated: inputs.benchmarkRequests)
    if let plan = folder?.plan {
      var seen: Set<Digest> = []
      let distinct = random.shuffled(plan.items).filter { seen.insert($0.image).inserted }
      items = distinct.prefix(settings.previewAnswers).map {
        Item(source: .toWrite($0), images: [files.inputImage($0.image)])
      }
      // Each of these instructions takes one request to write, and one to answer.
      let share = (method.maxTeacherRequests ?? 0) / max(1, method.iterations)
      (firstInstructions, firstImages) = method.completedPoolSize(
        instructions: plan.items.count, images: plan.images.count,
        allImages: try ImageListing(folder: settings.data.images).images.count,
        requests: max(0, share - 2 * plan.items.count))
    } else {
      let (pool, plan) = try planInstructions(inputs)
      var seen: Set<[Digest]> = []
      let distinct = random.shuffled(pool).filter {
        $0.images.isEmpty || seen.insert($0.images).inserted
      }
      items = distinct.prefix(InputTrial.images).map {
        Item(source: .given($0), images: $0.images.map(files.inputImage))
      }
      (firstInstructions, firstImages) = method.completedPoolSize(
        instructions: pool.count, images: distinct.count,
        allImages: distinct.count + plan.freshImages.count, requests: plan.firstPoolRequests)
    }
    try files.save()
  }

  package func close() { inputs.store.close() }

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
      let reply = try await ask(teacher, inputs.requests.teacherAnswer(to: instruction), item)
      example.answer = withoutReasoning(reply.text).map(trimmed)
      if reply.stop.isTruncated { example.problem = "the answer reached --max-new-tokens" }
    } catch let unusable as Unusable {
      example.problem = unusable.reason
    }
    return example
  }

  private struct Unusable: Error { let reason: String }

  private func instruction(of item: Item, from teacher: any Backend) async throws -> Instruction {
    switch item.source {
    case .given(let instruction): return instruction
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

extension Method {
  /// An estimate of the first pool, after the augmentor has added to it with these requests.
  fileprivate func completedPoolSize(instructions: Int, images: Int, allImages: Int, requests: Int)
    -> (instructions: Int, images: Int)
  {
    let affordable = newInstructions(forRequests: requests)
    let added = min(affordable, newInstructionsMax(pool: instructions, images: allImages))
    return (instructions + added, min(allImages, images + added / instructionsPerRequest))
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
