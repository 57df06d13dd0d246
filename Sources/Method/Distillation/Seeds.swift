public import Domain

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

  /// The sampling seed for this job.
  ///
  /// The seed of a teacher's answer does not depend on the iteration: the answer used for
  /// fine-tuning is also the one that is judged. A retried judgement has a new attempt number and
  /// so a new seed. All models in an evaluation share their seeds.
  public func sampling(for purpose: JobKind) -> UInt64 {
    switch purpose {
    case .firstInstruction(let image, let turn):
      // By content, so that adding an image does not change the requests about the others.
      return draw("first instruction", item: Int64(bitPattern: image.words.0), attempt: turn)
    case .teacherAnswer(let instruction):
      return draw("teacher answer", item: instruction.number)
    case .studentAnswer(let instruction, let iteration):
      return draw("student answer", iteration: iteration, item: instruction.number)
    case .judgement(let instruction, let iteration, let order, let attempt):
      let label: StaticString =
        switch order {
        case .teacherFirst: "judgement, teacher first"
        case .studentFirst: "judgement, student first"
        }
      return draw(label, iteration: iteration, item: instruction.number, attempt: attempt)
    case .judgeCheck(let pair, let order, let attempt):
      return draw("judge check", item: Int64(2 * pair + order.rawValue), attempt: attempt)
    case .candidate(let index, let iteration):
      return draw("candidate", iteration: iteration, item: Int64(index))
    case .newInstruction(let instruction, let iteration):
      return draw("new instruction", iteration: iteration, item: instruction.number)
    case .evaluation(_, let set, let item, let iteration):
      return draw("evaluation", iteration: iteration, item: Int64(set) << 40 | Int64(item))
    case .features: return 0
    case .prediction(let number): return draw("prediction", item: Int64(number))
    case .fineTuning(let iteration): return training(TrainingID(iteration: iteration))
    }
  }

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

  /// For the sample of instructions that are judged only for the report.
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

  private func draw(
    _ label: StaticString, iteration: Int = 0, item: Int64 = 0, attempt: Int = 0
  ) -> UInt64 {
    var random = SeededRandom(seed: run, label, UInt64(iteration))
    random = SeededRandom(seed: random.next(), "item", UInt64(bitPattern: item))
    random = SeededRandom(seed: random.next(), "attempt", UInt64(attempt))
    return random.next()
  }
}
