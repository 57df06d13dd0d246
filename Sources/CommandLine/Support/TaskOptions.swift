import ArgumentParser
import Comd
import ComdData
import ComdSettings
import ComdSharedRules

// The flags of settings that commands without a run have too, such as `comd predict`.

/// The flags that define a task.
struct TaskOptions: ParsableArguments {
  @OptionGroup var flags: SettingFlags<FlagGroups.Task>
  @Option(
    help: ArgumentHelp("A text file with one allowed answer on each line.", valueName: "file"),
    completion: .file(), transform: { ChoiceList(names: try readNames(inFile: $0)) })
  var choicesFile: ChoiceList?

  func validate() throws {
    if flags.options.choices != nil, choicesFile != nil {
      throw ValidationError("Pass --choices or --choices-file, not both.")
    }
  }

  var prompt: String? { flags.options.prompt }
  var choiceNames: [String]? { choicesFile?.names ?? flags.options.choices }
  var schema: String? { flags.options.schema }

  func apply(to options: inout RunOptions) {
    flags.apply(to: &options)
    if let choicesFile { options.choices = choicesFile.names }
  }
}

/// The names in one argument. An option of an array's type would be repeated instead.
struct ChoiceList {
  var names: [String]
}

/// How a task's images are read and answered. Few tasks need these flags.
typealias AnsweringOptions = SettingFlags<FlagGroups.Answering>

extension AnsweringOptions {
  var maxTokens: Int? { options.maxNewTokens }
  var calibration: Bool { options.calibrates ?? true }

  var imageOptions: ImageOptions {
    ImageOptions(
      pixelRange: options.pixelRange.flatMap(\.self), alpha: options.alpha.flatMap(\.self),
      allowsBlankImages: options.allowsBlankImages ?? false)
  }
}

/// The flags of a teacher that is an OpenAI-compatible endpoint.
typealias EndpointOptions = SettingFlags<FlagGroups.Endpoint>

extension EndpointOptions {
  /// - Parameter option: the one that has named the model.
  func teacher(_ model: String, _ option: String) -> Teacher {
    var teacher = options.teacher
    teacher.model = hidingSecretURL(model, of: option)
    return teacher
  }
}

/// The options of `comd predict` and `comd serve` for a fallback.
struct FallbackOptions: ParsableArguments {
  @Option(
    help: ArgumentHelp(
      "The teacher that answers where the student is unsure: a model or a URL.",
      valueName: "teacher"))
  var fallback: String?
  @Option(
    help: ArgumentHelp(
      "The agreement with the teacher that --fallback has to reach (default: 0.95).",
      valueName: "fraction"))
  var agreement: Double?
  @Option(
    help: ArgumentHelp(
      "Where the teacher's answers are kept, to train the next student with --labels.",
      valueName: "file"))
  var teacherAnswers: String?
  @Option(
    help: ArgumentHelp(
      "The request limit for an endpoint, over all reruns (default: no limit; for `comd serve`, "
        + "\(Serve.defaultMaxTeacherRequests)).", valueName: "count"))
  var maxTeacherRequests: Int?
  @OptionGroup var endpoint: EndpointOptions

  func validate() throws {
    if let fallback, !Teacher(fallback).isEndpoint { try requireModel("--fallback", fallback) }
    try require("--max-teacher-requests", maxTeacherRequests, in: 1...1 << 40)
    if fallback == nil, agreement != nil || teacherAnswers != nil {
      throw ValidationError("--agreement and --teacher-answers need --fallback.")
    }
  }

  /// Nil without `--fallback`.
  ///
  /// - Parameter file: the default of `--teacher-answers`.
  func make(keepingIn file: String? = nil) throws -> Fallback? {
    guard let fallback else { return nil }
    var made = Fallback(endpoint.teacher(fallback, "--fallback"))
    made.agreement = agreement ?? made.agreement
    made.answersFile = teacherAnswers ?? file ?? made.answersFile
    if teacherAnswers == nil { try requireNoLink(made.answersFile) }
    made.maxRequests = maxTeacherRequests
    return made
  }
}
