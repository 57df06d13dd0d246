public import ArgumentParser
import Comd
public import ComdSettings
public import ComdTasks

// The sections of `--help` that `comd run` and `comd label` share.

/// Whom a run asks what, and about which images.
struct InputOptions: ParsableArguments {
  @Option(
    help: """
      The teacher: a model folder, GGUF file, Hub model ID or OpenAI-compatible URL. With `human`, \
      you choose the classes yourself, in the browser.
      """)
  var teacher: String?
  @Option(help: "The folder of images.", completion: .directory)
  var images: String?
  @OptionGroup var asked: TaskOptions
  @Option(
    help: ArgumentHelp(
      "Human labels for some images: CSV, JSON Lines, or a folder of class folders. May be "
        + "repeated.",
      valueName: "path"), completion: .file())
  var labels: [String] = []

  func validate() throws {
    if let teacher, !Teacher(teacher).isEndpoint, !Teacher(teacher).isHuman {
      try requireModel("--teacher", teacher)
    }
    try requireFile("--images", images)
    for path in labels { try requireFile("--labels", path) }
  }

  /// The options of all shared sections.
  func options(
    _ endpoint: EndpointOptions, _ training: StudentOptions, _ answering: AnsweringOptions
  ) -> RunOptions {
    var options = RunOptions(
      teacher: endpoint.teacher(teacher ?? "", "--teacher"), images: images ?? "",
      prompt: asked.prompt, choices: asked.choiceNames)
    options.schema = asked.schema
    options.labels = labels
    options.student = training.student
    options.descriptions = training.descriptions
    options.resolution = training.resolution
    options.learningRate = training.learningRate
    options.grouping = training.groupBy
    options.seed = training.seed
    options.maxNewTokens = answering.maxTokens
    options.calibrates = answering.calibration
    options.imageOptions = answering.imageOptions
    return options
  }
}

/// Which student is trained, and how.
struct StudentOptions: ParsableArguments {
  @Option(
    help: """
      The student: a model folder, GGUF file or Hub model ID. A vision encoder, which may be \
      written MODEL:PIXELS:LAYERS, becomes a classifier. The default is `auto`: if the answers are \
      classes, comd compares several classifiers; otherwise it takes \(TaskSettings.defaultStudent).
      """,
    completion: .file())
  var student: String?
  // A class may begin with a minus sign.
  @Option(
    parsing: .unconditionalSingleValue,
    help: ArgumentHelp(
      "For a classifier: what a class looks like, if its name says little, as in 'PET=a plastic "
        + "bottle'. For a schema, a class is 'field: value'. May be repeated.",
      valueName: "class=text"))
  var describe: [String] = []
  @Option(
    help: ArgumentHelp(
      "The longer side of the student's images, or `original`. With --prompt, 512:padded pads the "
        + "images instead of stretching them, and 1024:trimmed crops their blank margins. By "
        + "default, comd measures which resolution the student needs.",
      valueName: "pixels"))
  var resolution: TaskSettings.Resolution?
  @Option(
    help: ArgumentHelp(
      "The peak learning rate of fine-tuning (default: 3e-5 for a classifier's encoder; for a VLM "
        + "with LoRA, 1e-3 on one prompt and 5e-4 on open-ended instructions; without LoRA, 5e-5 "
        + "and 2e-5).",
      valueName: "rate"))
  var learningRate: Double?
  @Option(
    help: ArgumentHelp(
      "How to group related images, to prevent leakage between training and validation: by "
        + "near-duplicates and video frames (auto), or by subfolder.", valueName: "rule"))
  var groupBy: Grouping?
  @Option(help: "The seed of the split, of training and of sampling (default: 1).")
  var seed: UInt64?

  /// The last equals sign separates the two parts, so that a class name may contain one.
  var descriptions: [String: String] {
    describe.reduce(into: [:]) { descriptions, text in
      guard let parts = text.wholeMatch(of: /(.+)=\s*([^=\s][^=]*)/) else { return }
      descriptions[String(parts.1)] = String(parts.2)
    }
  }

  func validate() throws {
    guard descriptions.count == describe.count else {
      throw ValidationError(
        "--describe takes each class once, with a text: 'PET=a plastic bottle'.")
    }
    if let student, student != ClassifierSettings.automatic {
      try requireModel("--student", ClassifierSettings.Encoder(student).model)
    }
    if let learningRate, !(learningRate > 0 && learningRate <= 1) {
      throw ValidationError("--learning-rate must be above 0 and at most 1, such as 1e-4.")
    }
  }
}

/// Checks the options that both commands have, but describe differently.
func requirePlan(requests: Int?, iterations: Int?, validationSize: Int?) throws {
  // A limit of 0 is for a run whose answers are all imported.
  if requests != 0 {
    try require("--max-teacher-requests", requests, in: TaskSettings.maxTeacherRequestsRange)
  }
  try require("--iterations", iterations, in: 1...1_000)
  try require("--validation-size", validationSize, in: 1...100_000)
}

extension TaskSettings.Resolution: ExpressibleByArgument {
  public init?(argument: String) { self.init(argument) }
}

extension Grouping: ExpressibleByArgument {}
