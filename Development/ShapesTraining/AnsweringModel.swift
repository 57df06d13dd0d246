import ComdChat
import ComdFormats
public import ComdKernels
public import ComdMessages
public import ComdOpenEndedRules
public import ComdShapes
public import ComdTransformer
import ModelTools

/// The number of correct answers and of questions asked.
public struct Tally: Hashable, Sendable {
  public var right = 0
  public var asked = 0
  /// Percent.
  public var accuracy: Double { asked == 0 ? 0 : 100 * Double(right) / Double(asked) }
}

/// Accuracies of one evaluation set.
public struct WorldScore: Sendable {
  public var byKind: [QuestionKind: Tally] = [:]

  public subscript(dimension: Dimension) -> Tally {
    byKind.reduce(into: Tally()) { sum, entry in
      guard entry.key.dimension == dimension else { return }
      sum.right += entry.value.right
      sum.asked += entry.value.asked
    }
  }

  /// Mean of the nine dimensions, in percent.
  public var mean: Double {
    Dimension.allCases.reduce(0) { $0 + self[$1].accuracy } / Double(Dimension.allCases.count)
  }
}

/// Runs inference on prompts about scenes.
public struct AnsweringModel {
  let encoder: LessonEncoder
  private let generator: Generator

  public init(model: Model, encoder: LessonEncoder, threads: Int = 2) throws(KernelError) {
    self.encoder = encoder
    generator = Generator(
      model: model, compute: try Compute(threads: threads),
      limits: GenerationLimits(batchMax: 64, contextMax: 256))
  }

  /// Greedy decoding, unless a temperature is given.
  public func answers(
    to prompts: [(prompt: Prompt, scene: Scene)], maxTokens: Int = 90, temperature: Double = 0,
    seed: UInt64 = 1
  ) throws -> [String] {
    let requests = prompts.enumerated().map { index, item in
      GenerationInput(
        encoder.prompt(item.prompt, scene: item.scene),
        sampling: SamplingParameters(
          temperature: temperature, topP: 1, seed: seed &+ UInt64(index)),
        maxTokens: maxTokens,
        stops: encoder.template.stops.compactMap(encoder.tokenizer.specialToken))
    }
    return try generator.run(requests).map { encoder.tokenizer.decode($0.tokens) }
  }

  /// The answers to the questions of an evaluation set.
  public func answers(
    to items: [WorldQuestion], _ prompts: PromptSet, temperature: Double = 0
  ) throws -> [String] {
    try answers(
      to: items.map { item in
        (
          prompts.answer(
            [.user(item.exercise.question.text, images: [placeholder])], in: encoder.template),
          item.scene
        )
      }, temperature: temperature)
  }
}

/// Counts an answer as correct if the oracle gives it the full score.
public func graded(_ items: [WorldQuestion], _ answers: [String]) -> WorldScore {
  var result = WorldScore()
  for (item, answer) in zip(items, answers) {
    let isRight = item.scene.score(answer, truth: item.exercise.answer) == 10
    result.byKind[item.exercise.question.query.kind, default: Tally()].asked += 1
    if isRight { result.byKind[item.exercise.question.query.kind, default: Tally()].right += 1 }
  }
  return result
}
