public import ComdMessages

/// Derives every seed of a run from the one in the settings.
///
/// A draw is identified by a label for its purpose, and by iteration, item and attempt, 0 where one
/// does not apply. Its seed is `next(next(next(run, label, iteration), "item", item), "attempt",
/// attempt)`, where `next(s, l, i)` is the first value of `SeededRandom(seed: s, l, i)`. So two
/// runs with the same settings use the same seeds, whatever the order in which jobs finish, the
/// workers, or restarts.
public struct Seeds: Hashable, Sendable {
  /// `method.seed` of the settings.
  public var run: UInt64

  public init(run: UInt64) { self.run = run }

  // MARK: Sampling

  /// For a first instruction. It depends on the image's content, so that adding an image does not
  /// change the requests about the others.
  public func firstInstruction(about image: Digest, turn: Int) -> UInt64 {
    draw("first instruction", item: Int64(bitPattern: image.words.0), attempt: turn)
  }

  /// For the teacher's answer. It does not depend on the iteration, so the answer that the student
  /// is fine-tuned on is also the one that is judged.
  public func teacherAnswer(to instruction: InstructionID) -> UInt64 {
    draw("teacher answer", item: instruction.number)
  }

  public func studentAnswer(to instruction: InstructionID, iteration: Int) -> UInt64 {
    draw("student answer", iteration: iteration, item: instruction.number)
  }

  /// For a judgment. A retry has a new attempt number, and so a new seed.
  public func judgment(
    of instruction: InstructionID, iteration: Int, order: PresentationOrder, attempt: Int
  ) -> UInt64 {
    let label: StaticString =
      switch order {
      case .teacherFirst: "judgement, teacher first"
      case .studentFirst: "judgement, student first"
      }
    return draw(label, iteration: iteration, item: instruction.number, attempt: attempt)
  }

  /// - Parameter index: `AugmentorRequest.index`.
  public func newInstructions(_ index: Int, iteration: Int) -> UInt64 {
    draw("new instruction", iteration: iteration, item: Int64(index))
  }

  /// For an item of an evaluation set. All models that answer it share the seed.
  public func evaluation(set: Int, item: Int, iteration: Int) -> UInt64 {
    draw("evaluation", iteration: iteration, item: Int64(set) << 40 | Int64(item))
  }

  // MARK: Other draws

  /// For the image's position in the conversation that begins with this instruction (eq. 2).
  public func placement(_ instruction: InstructionID, iteration: Int) -> UInt64 {
    draw("placement", iteration: iteration, item: instruction.number)
  }

  /// For the order in which instructions about the same image become turns of a conversation.
  public func turnOrder(iteration: Int) -> UInt64 { draw("turn order", iteration: iteration) }

  /// For the sample of easy instructions that are augmented together with the difficult ones.
  public func easySample(iteration: Int) -> UInt64 { draw("easy sample", iteration: iteration) }

  /// For an iteration's candidates; 0 for the instructions of the first iteration.
  public func selection(iteration: Int) -> UInt64 { draw("selection", iteration: iteration) }

  /// For the sample of instructions that are assessed.
  public var lastAssessed: UInt64 { draw("last assessed") }

  /// For choosing the images of new instructions.
  public func freshImages(iteration: Int) -> UInt64 {
    draw("fresh pictures", iteration: iteration)
  }

  /// For the caption filter's random subsets of 100.
  public var captionSubset: UInt64 { draw("caption subset") }

  /// For the instruction and the image placement of the caption pair at index `pair`.
  public func captionInstruction(pair: Int) -> UInt64 {
    draw("caption instruction", item: Int64(pair))
  }

  /// For shuffling the samples of a training run.
  public func training(_ training: TrainingID) -> UInt64 {
    draw("training", iteration: training.iteration)
  }

  package func draw(
    _ label: StaticString, iteration: Int = 0, item: Int64 = 0, attempt: Int = 0
  ) -> UInt64 {
    var random = SeededRandom(seed: run, label, UInt64(iteration))
    random = SeededRandom(seed: random.next(), "item", UInt64(bitPattern: item))
    random = SeededRandom(seed: random.next(), "attempt", UInt64(attempt))
    return random.next()
  }
}
