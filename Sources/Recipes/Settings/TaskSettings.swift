public import ComdFormats
import ComdMessages
public import ComdSharedRules
public import ComdTaskRules
import Foundation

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
  /// The agreement at which the verdict is `good-enough`. It affects nothing but the verdict, so it
  /// may change after the run.
  public var target = Verdict.defaultTarget
  public var grouping = Grouping.auto
  /// Whether the teacher's choices may be corrected for its bias.
  public var calibrates = true
  /// Set when the models are resolved: how the images are read, given `reading.imageOptions`.
  public var pixelMapping = PixelMapping.standard
  /// Set when the models are resolved, if its resolution has changed the teacher.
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
  /// Makes the run a task, which has no judge and samples no answers.
  mutating func useTask() {
    task = taskSettings
    method.temperature = 0
    method.requestedScores = .agreement
    answers = .references
  }
}
