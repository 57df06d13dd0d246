import ComdDistillation
import ComdDomain
public import ComdFormats
import Foundation
import ComdSchemas
public import ComdTasks

/// `task:` in `cluster.yaml`: one prompt for every image of `data.images`.
public struct TaskSettings: Hashable, Sendable {
  /// The side of the student's input.
  public enum Resolution: Hashable, Sendable, CustomStringConvertible {
    /// It is chosen by measurement: see `InputTrial` and `EncoderSearch`.
    case auto
    /// The student is not changed, and keeps its tiles.
    case original
    /// The longer side of the input. A vision-language model needs at least one tile.
    /// Images may also lose their blank margins, be padded instead of stretched, or both:
    /// `512:trimmed:padded`.
    case pixels(Int, trims: Bool = false, pads: Bool = false)

    public init?(_ text: String) {
      if let named = [Self.auto, .original].first(where: { $0.description == text }) {
        self = named
        return
      }
      let pattern = /(?<side>\d+)(?<trimmed>:trimmed)?(?<padded>:padded)?/
      guard let parts = text.wholeMatch(of: pattern), let side = Int(parts.side),
        (1...16_384).contains(side)
      else { return nil }
      self = .pixels(side, trims: parts.trimmed != nil, pads: parts.padded != nil)
    }

    public var side: Int? { if case .pixels(let side, _, _) = self { side } else { nil } }
    public var trims: Bool { if case .pixels(_, true, _) = self { true } else { false } }
    public var pads: Bool { if case .pixels(_, _, true) = self { true } else { false } }
    public var isAdjusted: Bool { trims || pads }

    /// As the limit on a teacher's images; nil for none. `auto` is 512 pixels for answers that are
    /// classes, and otherwise 1,024, which reading needs.
    public func teacherSide(for task: ImageTask?) -> Int? {
      guard self == .auto else { return side }
      let answersAreClasses = task?.heads != nil
      return answersAreClasses ? 512 : 1_024
    }

    public var description: String {
      switch self {
      case .auto: "auto"
      case .original: "original"
      case .pixels(let side, _, _): "\(side)" + (trims ? ":trimmed" : "") + (pads ? ":padded" : "")
      }
    }
  }

  public static let defaultStudent = "HuggingFaceTB/SmolVLM-256M-Instruct"
  public static let defaultMaxTeacherRequests = 1_000
  public static let maxTeacherRequestsRange = 40...10_000_000
  public static let agreementRange = 0.01...0.9999

  public var definition: ImageTask
  /// The file that the schema was read from.
  public var schemaFile: String?
  /// The texts that a classifier's text tower reads instead of some class names. The keys are
  /// among `ClassHeads.labels`. The teacher does not see them.
  public var descriptions: [String: String] = [:]
  /// Files of labels, and folders of class folders.
  public var labels: [String] = []
  /// 0 uses only the answers of an earlier run.
  public var maxTeacherRequests = defaultMaxTeacherRequests
  /// The agreement at which the verdict is `good-enough`. It affects nothing but the verdict, so it
  /// may change after the run.
  public var target = Verdict.defaultTarget
  public var grouping = Grouping.auto
  /// Whether the teacher's choices may be corrected for its bias.
  public var calibrates = true
  public var resolution = Resolution.auto
  /// The side to which the teacher's images are limited: see `Resolution.teacherSide`.
  public var teacherResolution = Resolution.auto
  public var imageOptions = ImageOptions()
  /// Set when the models are resolved: how the images are read, given `imageOptions`.
  public var pixelMapping = PixelMapping.standard
  /// Set when the models are resolved, if that limit has changed the teacher.
  public var limitedSide: Int?
  /// Set when the models are resolved, if the student pads images: its `paddedTiles`.
  public var paddedTiles: Int?
  /// Likewise, whether it trims them.
  public var trims = false

  public init(_ definition: ImageTask, schemaFile: String? = nil) {
    self.definition = definition
    self.schemaFile = schemaFile
  }
}

/// The fewest steps of a training run; nil for no minimum. See `TrainingArguments.extended`.
public struct MinSteps: Hashable, Sendable {
  public var pretrain: Int?
  public var finetune: Int?
}

extension RunSettings {
  /// The settings of a task, with its defaults for everything else.
  public init(task: TaskSettings, models: ModelsSettings, data: DataSettings) {
    self.init(models: models, data: data, method: Method(iterations: 1, temperature: 0))
    self.task = task
    method.requestedScores = .agreement
    answers = .references
    minSteps = Self.taskMinSteps
    maxTokens.answer = task.definition.maxTokens
    finetune = Self.taskFinetuneDefault(seed: method.seed)
    usesDefaultLoRA = true
  }

  /// Measured with SmolVLM-256M: docs/log/method.md.
  ///
  /// - Parameter usesLoRA: false trains the language model's weights.
  static func taskFinetuneDefault(seed: UInt64, usesLoRA: Bool = true) -> TrainingArguments {
    var arguments = TrainingArguments(
      batch: 8, learningRate: usesLoRA ? 1e-3 : 5e-5, warmupRatio: 0.05,
      trained: .projectorAndLanguage, virtualRanks: 4, seed: seed)
    arguments.stopsEarly = true
    arguments.savesBF16 = true
    if usesLoRA {
      arguments.adapters = LoRAConfig()
      arguments.projectorLearningRate = 1e-4
    }
    return arguments
  }

  /// Trains the weights themselves, instead of adapters.
  public mutating func removeLoRA() {
    finetune.adapters = nil
    finetune.projectorLearningRate = nil
    usesDefaultLoRA = false
  }

  static let taskMinSteps = MinSteps(pretrain: 150, finetune: 150)

  /// The requests that are kept back from a limit: an endpoint is also sent checks, and is
  /// asked again after an invalid answer.
  public var spareTeacherRequests: Int {
    guard let limit = task?.maxTeacherRequests ?? method.maxTeacherRequests, limit > 0,
      !endpoints.isEmpty, !hasHumanTeacher
    else { return 0 }
    return max(8, limit / 25)
  }
}

/// Reads `task:`; nil if it has a problem.
func readTask(_ section: Section, _ places: PathResolver) -> TaskSettings? {
  let prompt = section.required("prompt", .text)
  let (answer, schemaFile) = readAnswerType(section, places)
  var task = TaskSettings(ImageTask(prompt: prompt ?? "", answer: answer), schemaFile: schemaFile)
  section.section("descriptions") { descriptions in
    for label in task.definition.heads?.labels ?? [] {
      task.descriptions[label] = descriptions.value(label, .text)
    }
  }
  let hasSingleLabelPath = section.written("labels") != nil
  if !hasSingleLabelPath {
    task.labels = places.paths(section, "labels")
  } else if let path = places.path(section, "labels") {
    task.labels = [path]
  }
  // A run may send no requests at all, but a few are too few to train on.
  if section.written("max_teacher_requests") == "0" {
    task.maxTeacherRequests = 0
  } else {
    section.take(
      "max_teacher_requests", .integer(TaskSettings.maxTeacherRequestsRange),
      into: &task.maxTeacherRequests)
  }
  section.take("target", .number(Verdict.targetRange), into: &task.target)
  section.take(
    "group_by", ValueParser(allowed: "auto, folder or none") { Grouping(rawValue: $0) },
    into: &task.grouping)
  section.take("calibration", .flag, into: &task.calibrates)
  section.take("resolution", .studentResolution, into: &task.resolution)
  section.take("teacher_resolution", .resolution, into: &task.teacherResolution)
  task.imageOptions = readImageOptions(section)
  return prompt == nil ? nil : task
}

/// Reads `choices` or `schema`. With neither, the answer is free text.
private func readAnswerType(_ section: Section, _ places: PathResolver) -> (
  answer: ImageTask.AnswerType, schemaFile: String?
) {
  var answer = ImageTask.AnswerType.text
  if section.entry("choices") != nil {
    do {
      answer = .choice(try Choices(section.texts("choices")))
    } catch {
      section.note(.conflict("\(error)"), "choices")
    }
  }
  guard let schemaFile = places.path(section, "schema") else { return (answer, nil) }
  if answer != .text {
    section.note(.conflict("a task has either choices or a schema; remove one"), "schema")
  }
  do {
    answer = try ImageTask.AnswerType(schemaFile: schemaFile)
  } catch {
    section.note(.conflict("\(schemaFile): \(error)"), "schema")
  }
  return (answer, schemaFile)
}

private func readImageOptions(_ section: Section) -> ImageOptions {
  var options = ImageOptions()
  if section.written("pixel_range") != "auto" {
    options.pixelRange = section.value(
      "pixel_range", ValueParser(allowed: "auto, or a range such as 0-4095") { PixelRange($0) })
  }
  if section.written("alpha") != "auto" {
    options.alpha = section.value(
      "alpha", ValueParser(allowed: "auto, blend or ignore") { PixelMapping.Alpha(rawValue: $0) })
  }
  section.take("allow_blank_images", .flag, into: &options.allowsBlankImages)
  return options
}

extension ValueParser<TaskSettings.Resolution> {
  static let resolution = ValueParser(allowed: "auto, original, or a number of pixels") {
    TaskSettings.Resolution($0).flatMap { $0.isAdjusted ? nil : $0 }
  }
  static let studentResolution = ValueParser(
    allowed: "auto, original, or a number of pixels, as in 512, 512:padded or 512:trimmed:padded"
  ) { TaskSettings.Resolution($0) }
}
