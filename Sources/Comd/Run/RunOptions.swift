public import ComdDistillation
import ComdDomain
import ComdFormats
import ComdLocations
public import ComdSettings
public import ComdTasks
import Foundation

/// The options of a run without a config file: those of `comd run`. Nil selects the default.
public struct RunOptions: Hashable, Sendable {
  public var teacher: Teacher
  /// The folder of images; subfolders are included.
  public var images: String
  /// A model folder, GGUF file or Hub model ID; by default SmolVLM-256M. A vision encoder,
  /// also as `MODEL:PIXELS:LAYERS`, becomes a classifier. For a task, the default is `auto`: a
  /// classifier that is chosen by cross-validation or, for free text, a small vision-language
  /// model.
  public var student: String?
  /// The most requests that the teacher gets in the whole run, with previews and retries.
  public var maxTeacherRequests: Int?
  /// Rounds of asking the teacher and fine-tuning.
  public var iterations: Int?
  /// How later iterations choose from the data that the limit on requests does not cover.
  public var selection: SelectionRule?
  /// The token limit of an answer.
  public var maxNewTokens: Int?
  /// The student's input, which is chosen by measurement by default. A
  /// vision-language model needs at least one tile.
  public var resolution: TaskSettings.Resolution?
  /// The peak learning rate of fine-tuning.
  public var learningRate: Double?
  /// For the split, the order of samples, and sampling.
  public var seed: UInt64?
  /// A file of captioned images, for projector pretraining and for new instructions.
  public var captions: String?

  /// What is asked about every image. Without it, the student learns to follow instructions, by
  /// competitive distillation.
  public var prompt: String?
  /// With a prompt: the allowed answers, or the file of a JSON Schema that they match.
  public var choices: [String]?
  public var schema: String?
  /// With a prompt: files or class folders with human labels.
  public var labels: [String] = []
  /// With a prompt: the agreement with the teacher at which the student is good enough. It may be
  /// changed after the run, which then only computes its verdict again.
  public var target: Double?
  /// With a prompt: which images stay on one side of the validation split, and count as one.
  public var grouping: Grouping?
  /// The number of images or instructions that are kept out of training.
  public var validationSize: Int?
  /// With a prompt: whether the teacher's choices are corrected for its bias.
  public var calibrates = true
  /// With a prompt: how images of 16 bits or with an alpha channel are read, and whether most
  /// images may be blank.
  public var imageOptions = ImageOptions()
  /// For a classifier: what some classes look like, where their names say little. A key is a
  /// choice, or `field: value` for a schema. The teacher does not see the descriptions.
  public var descriptions: [String: String] = [:]

  /// The defaults in which a command differs from `comd run`.
  package struct Defaults: Hashable, Sendable {
    /// The request limit if the user names none; nil for the usual one.
    var maxTeacherRequests: Int?
    /// The iterations of a classifier, which then selects by margin; nil for the usual choice.
    var classifierIterations: Int?
    /// Whether `comd run --config` can resume the run.
    var resumesFromConfig = true
  }

  package var defaults = Defaults()

  /// Without a prompt: a dataset of instructions, or else how many the teacher generates per image.
  public var instructions: String?
  public var instructionsPerImage: Int?
  /// Without a prompt: the paper's method, or prompts for a very small teacher.
  public var preset: MethodPreset?

  public static let defaultInstructionsPerImage = 3
  /// The default of `maxTeacherRequests` without a prompt.
  public static let defaultRequestsForInstructions = 2_000
  /// The default of `iterations` without a prompt, which is plain distillation. At the same number
  /// of requests, more iterations were not clearly more accurate: see docs/results.md.
  public static let defaultIterationsForInstructions = 1

  public init(teacher: Teacher, images: String, prompt: String? = nil, choices: [String]? = nil) {
    self.teacher = teacher
    self.images = images
    self.prompt = prompt
    self.choices = choices
  }
}

// MARK: - Options that do not fit together

extension RunOptions {
  /// Refuses options that would have no effect on a new run.
  func requireConsistency() throws {
    if prompt == nil { try requireNoOptionOfTask() }
    if prompt != nil, preset != nil {
      throw ComdError.invalidInput("--preset is for a run without --prompt")
    }
    let sourcesOfPrompts = [prompt != nil, instructions != nil, instructionsPerImage != nil]
    if sourcesOfPrompts.count(where: \.self) > 1 {
      throw ComdError.invalidInput(
        "pass only one of --prompt, --instructions and --instructions-per-image")
    }
    if teacher.model.contains("://"), !RedactedURL(teacher.model).secrets.isEmpty {
      throw ComdError.invalidInput(
        "the teacher's URL may contain a secret, which a run does not save: give it as env:NAME")
    }
  }

  private func requireNoOptionOfTask() throws {
    if !labels.isEmpty || grouping != nil || !calibrates {
      throw ComdError.invalidInput("--labels, --group-by and --no-calibration need --prompt")
    }
    if imageOptions != ImageOptions() {
      throw ComdError.invalidInput("--pixel-range, --alpha and --allow-blank-images need --prompt")
    }
    if target != nil { throw ComdError.invalidInput("--target needs --prompt") }
    if let resolution, resolution.isAdjusted {
      throw ComdError.invalidInput(
        "--resolution \(resolution) needs --prompt; without one, pass a number of pixels")
    }
  }

  /// The model that `student` names; nil if the option is absent or `auto`.
  var studentModel: String? { student == ClassifierSettings.automatic ? nil : student }
}

extension ImageTask {
  /// The task that options describe; nil without a prompt.
  package init?(prompt: String?, choices: [String]?, schema: String?, maxTokens: Int?) throws {
    guard let prompt else {
      if choices == nil, schema == nil { return nil }
      throw ComdError.invalidInput("--choices and --schema need a --prompt")
    }
    if prompt.allSatisfy(\.isWhitespace) { throw ComdError.invalidInput("--prompt is empty") }
    if choices != nil, schema != nil {
      throw ComdError.invalidInput("pass --choices or --schema, not both")
    }
    do {
      var answer = AnswerType.text
      if let choices { answer = .choice(try Choices(choices)) }
      if let schema { answer = try AnswerType(schemaFile: schema) }
      self.init(prompt: prompt, answer: answer, maxTokens: maxTokens ?? Self.defaultMaxTokens)
    } catch {
      throw ComdError.invalidInput("\(schema ?? "--choices"): \(error)")
    }
  }
}

/// A valid run name for a folder of any name: `Ubung-2` for `Übung 2`.
package func runName(ofFolder folder: String) -> String {
  let name = URL(filePath: absolutePath(folder)).lastPathComponent
  let unaccented = name.decomposedStringWithCanonicalMapping.unicodeScalars.filter {
    !$0.properties.isGraphemeExtend
  }
  let words = String(unaccented).matches(of: /[A-Za-z0-9._-]+/).map(\.output)
  let valid = words.joined(separator: "-").drop { $0 == "." }.prefix(64)
  return valid.isEmpty ? "run" : String(valid)
}
