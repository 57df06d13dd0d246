public import ComdChat
public import ComdFormats
public import ComdMessages
public import ComdShapes
public import ComdTransformer

/// Converts lessons to training input, with the same template functions as a run.
public struct LessonEncoder: Sendable {
  public let tokenizer: Tokenizer
  public let template: ChatTemplate
  public let sight: Sight

  public init(tokenizer: Tokenizer, template: ChatTemplate = .plain, sight: Sight) {
    self.tokenizer = tokenizer
    self.template = template
    self.sight = sight
  }

  /// Each item as a separate conversation; all share the image as their prefix.
  public func branched(_ lesson: Lesson) -> TrainingInput {
    let conversations = lesson.items.map { item in
      segments(lesson, turns: [item], placement: .beforeQuestion)
    }
    let prefix = conversations.first?.prefix(1) ?? []
    return TrainingInput(
      images: [image(lesson.scene)], prefix: Array(prefix),
      branches: conversations.map { Array($0.dropFirst()) })
  }

  /// All items as turns of one conversation.
  public func multiTurn(_ lesson: Lesson, placement: ImagePlacement) -> TrainingInput {
    TrainingInput(
      images: [image(lesson.scene)],
      prefix: segments(lesson, turns: lesson.items, placement: placement))
  }

  private func image(_ scene: Scene) -> ModelImage {
    ModelImage(scene.pixelValues(sight, tokenizer))
  }

  private func segments(
    _ lesson: Lesson, turns: [LessonItem], placement: ImagePlacement
  ) -> [TrainingSegment] {
    let conversation = turns.enumerated().map { index, turn in
      Turn(
        prompt: [
          .user(turn.question, images: index == 0 ? [placeholder] : [], placement: placement)
        ],
        answer: turn.answer)
    }
    return template.trainingSample(conversation).parts.flatMap { part in
      segments(of: part.part).map { TrainingSegment($0, trained: part.trained) }
    }
  }

  /// A prompt as the input of a model.
  public func prompt(_ prompt: Prompt, scene: Scene) -> ModelInput {
    ModelInput(segments: prompt.parts.flatMap(segments), images: [image(scene)])
  }

  private func segments(of part: PromptPart) -> [Segment] {
    switch part {
    case .text(let text): tokenizer.encode(text).map { .token($0) }
    case .special(let name): tokenizer.specialToken(name).map { [.token($0)] } ?? []
    case .image: [.image(0)]
    }
  }
}

/// Stands in for the digest of a lesson's image, which has no file.
let placeholder = Digest(words: (0, 0, 0, 0))
