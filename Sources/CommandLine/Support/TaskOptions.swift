public import ArgumentParser
import Comd
import ComdDatasets
public import ComdFormats
import Foundation
import ComdLocations
public import ComdSettings
import ComdTasks

/// The options that define a task.
struct TaskOptions: ParsableArguments {
  @Option(help: "The prompt that is asked about every image.")
  var prompt: String?
  // The first name may begin with a minus sign.
  @Option(
    parsing: .unconditional,
    help: ArgumentHelp(
      #"The allowed answers, as a line of CSV: 'sand,water,"snow, ice"'."#, valueName: "a,b,c"),
    transform: { ChoiceList(names: try Choices.names(inLine: $0)) })
  var choices: ChoiceList?
  @Option(
    help: ArgumentHelp("A text file with one allowed answer on each line.", valueName: "file"),
    completion: .file(), transform: { ChoiceList(names: try readNames(inFile: $0)) })
  var choicesFile: ChoiceList?
  @Option(
    help: ArgumentHelp("A JSON Schema that every answer must match.", valueName: "file"),
    completion: .file())
  var schema: String?

  func validate() throws {
    try requireFile("--schema", schema)
    if choices != nil, choicesFile != nil {
      throw ValidationError("Pass --choices or --choices-file, not both.")
    }
  }

  var choiceNames: [String]? { (choices ?? choicesFile)?.names }
}

/// How a task's images are read and answered. Few tasks need these options.
struct AnsweringOptions: ParsableArguments {
  @Option(
    name: .customLong("max-new-tokens"),
    help:
      "Maximum number of tokens in an answer (for a task, default: \(ImageTask.defaultMaxTokens))."
  )
  var maxTokens: Int?
  @Flag(
    inversion: .prefixedNo,
    help: "Whether to correct the teacher's bias toward some choices, using its logprobs.")
  var calibration = true
  @Option(
    help: ArgumentHelp(
      "The range of 16-bit pixel values to scale to 0-255, such as 0-4095 (default: the "
        + "student's, or measured on the images).", valueName: "low-high"),
    transform: {
      guard let range = PixelRange($0) else {
        throw ValidationError("It takes two ascending values from 0 to 65535, such as 0-4095.")
      }
      return range
    })
  var pixelRange: PixelRange?
  @Option(
    help: ArgumentHelp(
      "Whether an alpha channel is transparency, or a band such as infrared that is ignored "
        + "(default: the student's, or measured on the images).", valueName: "rule"))
  var alpha: PixelMapping.Alpha?
  @Flag(help: "Ask the teacher even if most images are blank.")
  var allowBlankImages = false

  func validate() throws {
    try require("--max-new-tokens", maxTokens, in: 1...100_000)
  }

  var imageOptions: ImageOptions {
    ImageOptions(pixelRange: pixelRange, alpha: alpha, allowsBlankImages: allowBlankImages)
  }
}

extension PixelMapping.Alpha: ExpressibleByArgument {}

/// The names in one argument. An option of an array's type would be repeated instead.
struct ChoiceList {
  var names: [String]
}

/// The options of a teacher that is an OpenAI-compatible endpoint, in every command.
struct EndpointOptions: ParsableArguments {
  @Option(help: ArgumentHelp("The model name, if the endpoint serves several.", valueName: "name"))
  var teacherModel: String?
  @Option(
    help: ArgumentHelp("The endpoint's API key, as env:NAME or file:PATH.", valueName: "source"))
  var teacherApiKey: String?
  @Option(
    help: ArgumentHelp(
      "The endpoint's prices for a million input and output tokens.", valueName: "in,out"))
  var teacherPrice: TokenPrice?
  @Option(
    help: ArgumentHelp(
      "The spending limit for the endpoint, over all reruns; needs --teacher-price.",
      valueName: "amount"))
  var budget: Double?
  @Option(
    help: ArgumentHelp(
      #"Extra fields for each request, such as '{"service_tier": "flex"}'; null removes one."#,
      valueName: "json"))
  var teacherExtraBody: String?
  @Option(
    help: ArgumentHelp(
      "Downscale the teacher's images to at most this many pixels on the longer side, or keep the "
        + "`original` size (default: 512 for classes, otherwise 1024).", valueName: "pixels"),
    transform: {
      guard let resolution = TaskSettings.Resolution($0), !resolution.isAdjusted else {
        throw ValidationError("It takes auto, original, or a number of pixels.")
      }
      return resolution
    })
  var teacherResolution: TaskSettings.Resolution?

  /// - Parameter option: the one that has named the model.
  func teacher(_ model: String, _ option: String) -> Teacher {
    let hasSecret = model.contains("://") && !RedactedURL(model).secrets.isEmpty
    var teacher = Teacher(
      hasSecret ? "env:" + hide(model, of: option, in: "COMD_TEACHER_SECRET_URL") : model,
      servedModel: teacherModel,
      apiKey: teacherApiKey.map {
        KeySource(written: $0)
          ?? .environment(hide($0, of: "--teacher-api-key", in: "COMD_TEACHER_API_KEY"))
      }, price: teacherPrice)
    teacher.budget = budget
    teacher.extraBody = teacherExtraBody
    teacher.resolution = teacherResolution
    return teacher
  }

  /// Moves a secret into an environment variable of this process, so that a config file can name
  /// it. Child processes do not inherit it; see `childEnvironment`.
  private func hide(_ secret: String, of option: String, in variable: String) -> String {
    setenv(variable, secret, 1)
    log(
      "comd: \(option) may contain a secret and is not saved: to resume, pass it again or set "
        + "\(variable). `env:NAME` keeps it out of your shell's history")
    return variable
  }
}

extension TokenPrice: ExpressibleByArgument {
  public init?(argument: String) {
    let parts = argument.components(separatedBy: ",")
    let prices = parts.compactMap { Double($0) }.filter((0...1e9).contains)
    guard parts.count == 2, prices.count == 2 else { return nil }
    self.init(input: prices[0], output: prices[1])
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
