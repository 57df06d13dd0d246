import ComdFormats
import ComdMessages
import ComdOpenEndedRules
import ComdSettings
import ComdSharedRules
import ComdSharedSteps

/// The model card of a student that follows open-ended instructions.
///
/// It describes the training data by counts, and quotes no question and no answer, because those
/// may be private.
struct OpenEndedCard {
  /// Rarer kinds share one row. A `type` that few records have may be a question itself.
  private static let kindsMax = 12
  private static let answersPerKindMin = 5

  var base: String
  var teacher: String
  /// What the student was fine-tuned on.
  var answers: [AnsweredInstruction]
  var replayedAnswers = 0
  /// Whether the user's own answers took the place of the teacher's.
  var usesReferences = false
  var verdict: InstructionVerdict?
  var weights = ModelCard.Weights.merged
  var seesImages = true
  var processor: ImageProcessor?

  var text: String {
    let tag = ModelCard.pipelineTag(seesImages: seesImages)
    let parts = [
      ModelCard.header("A student for open-ended instructions", pipelineTag: tag),
      "Distilled from the teacher \(Markdown.code(teacher)) into the base model "
        + "\(Markdown.code(base)). The licenses of both models and of the training data apply.",
      "## Training data", trainingData, "## Evaluation", evaluation, "## Limits",
      limits.map { "- " + $0 }.joined(separator: "\n"),
      ModelCard.usage(weights, seesImages: seesImages, processor: processor),
    ]
    return parts.joined(separator: "\n\n")
  }

  private var followUps: Int {
    answers.count { $0.instruction.messages.contains { $0.role == .assistant } }
  }

  private var trainingData: String {
    if answers.isEmpty { return "It was not fine-tuned on any of the teacher's answers." }
    let images = Set(answers.flatMap(\.instruction.images)).count
    let about = images > 0 ? " about \(counted(images, "image"))" : ""
    var sentences = ["It was fine-tuned on \(counted(answers.count, "answer"))\(about)."]
    if followUps > 0 {
      sentences.append("They include \(counted(followUps, "later turn")) of a conversation.")
    }
    if replayedAnswers > 0 {
      sentences.append(
        "To keep following other instructions, it was also trained on "
          + "\(counted(replayedAnswers, "answer")) of the base model.")
    }
    if usesReferences {
      sentences.append("Where the dataset had its own answer, that replaced the teacher's.")
    }
    return """
      \(sentences.joined(separator: " "))

      | Kind of instruction | Answers | Median words per answer |
      |---|---:|---:|
      \(kindRows.joined(separator: "\n"))
      """
  }

  private var kindRows: [String] {
    let other = "other"
    let kinds = Dictionary(grouping: answers) { EvaluationQuestion($0.instruction).skill }
    let named = kinds.filter { $0.key != other && $0.value.count >= Self.answersPerKindMin }
      .sorted { ($1.value.count, $0.key) < ($0.value.count, $1.key) }.prefix(Self.kindsMax)
    let names = Set(named.map(\.key))
    let rest = kinds.filter { !names.contains($0.key) }.flatMap(\.value)
    func row(_ name: String, _ answers: [AnsweredInstruction]) -> String {
      let lengths = answers.map { $0.answer.split(whereSeparator: \.isWhitespace).count }.sorted()
      let cells = [
        Markdown.text(shortened(name)), grouped(lengths.count), grouped(lengths[lengths.count / 2]),
      ]
      return "| \(cells.joined(separator: " | ")) |"
    }
    return named.map { row($0.key, $0.value) } + (rest.isEmpty ? [] : [row(other, rest)])
  }

  private var evaluation: String {
    guard let verdict else { return "It was not compared with its teacher on a validation set." }
    let about = verdict.images > 0 ? " about \(counted(verdict.images, "image"))" : ""
    let questions = counted(verdict.overall.questions, "held-out question")
    return verdict.publicResult.map(Markdown.text).joined(separator: " ")
      + "\n\nMeasured on \(questions)\(about)."
  }

  private var limits: [String] {
    var limits = [
      "It imitates its teacher, mistakes included. A comparison with the teacher does not show "
        + "that an answer is correct.",
      "It is meant for \(seesImages ? "images and " : "")instructions like those of its training "
        + "data. On others, it may be worse than its base model.",
      "It may repeat parts of its training data.",
    ]
    if followUps == 0 { limits.append("It was not fine-tuned on follow-up questions.") }
    let truncated = answers.count(where: \.isTruncated)
    if truncated > 0 {
      limits.append(
        "The teacher's token limit cut off \(counted(truncated, "training answer")), so set a "
          + "limit on the length of the student's answers too.")
    }
    return limits
  }

  private func counted(_ count: Int, _ noun: String) -> String {
    "\(grouped(count)) \(noun)\(count == 1 ? "" : "s")"
  }
}

extension OpenEndedCard {
  /// The card of the student that a finished run saves.
  init(_ report: RunReport, _ inputs: RunInputs) throws {
    let settings = inputs.settings
    let saved = report.student?.iteration ?? 0
    let training = try TrainingAnswers(in: inputs.store, through: saved)
    self.init(
      base: settings.models.student.publicName, teacher: settings.publicTeacherName,
      answers: training.all, replayedAnswers: training.replayed.count)
    usesReferences = settings.answers == .references
    verdict = report.instructionVerdict
    weights = settings.device.usesTorch ? .torchAdapter : .merged
    // Only other engines can read the processor of some families.
    processor = try? ImageProcessor.find(in: settings.models.student.path)
    seesImages =
      processor != nil || settings.device.usesTorch
      || answers.contains { !$0.instruction.images.isEmpty }
  }
}
