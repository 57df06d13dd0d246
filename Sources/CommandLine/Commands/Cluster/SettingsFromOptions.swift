public import ArgumentParser
import Comd
import ComdDistillation
public import ComdSettings
public import ComdTasks

/// Options for a run without a config file: models and images are given on the command line.
struct SettingsFromOptions: ParsableArguments {
  @Option(
    help: """
      The teacher: a model folder, GGUF file, Hub model ID or OpenAI-compatible URL. With `human`, \
      you choose the classes yourself, in the browser.
      """)
  var teacher: String?
  @OptionGroup var endpoint: EndpointOptions
  @Option(
    help: """
      The student: a model folder, GGUF file or Hub model ID. A vision encoder, also as \
      MODEL:PIXELS:LAYERS, becomes a classifier. With --prompt, the default is `auto`: the fastest \
      classifier that is as good as the best or, for free text, \(TaskSettings.defaultStudent), \
      which is also the default without --prompt.
      """,
    completion: .file())
  var student: String?
  @Flag(help: "For a classifier: also fine-tune its encoder, which takes much longer.")
  var finetuneEncoder = false
  // A class may begin with a minus sign.
  @Option(
    parsing: .unconditionalSingleValue,
    help: ArgumentHelp(
      "For a classifier: what a class looks like, if its name says little, as in 'PET=a plastic "
        + "bottle'. For a schema, a class is 'field: value'. May be repeated.",
      valueName: "class=text"))
  var describe: [String] = []
  @Option(help: "The folder of images.", completion: .directory)
  var images: String?
  @OptionGroup var asked: TaskOptions
  @Option(
    help: ArgumentHelp(
      "Human labels for some images: CSV, JSON Lines, or a folder of class folders. May be "
        + "repeated.",
      valueName: "path"), completion: .file())
  var labels: [String] = []
  @Option(
    help: ArgumentHelp(
      "The agreement with the teacher at which the verdict is `good-enough` (default: "
        + "\(Verdict.defaultTarget)). To change it afterwards, rerun the command with another.",
      valueName: "fraction"))
  var target: Double?
  @Option(
    help: ArgumentHelp(
      "The most requests that the teacher gets in the whole run, with previews and retries "
        + "(default: \(RunOptions.defaultRequestsForInstructions); with --prompt, "
        + "\(TaskSettings.defaultMaxTeacherRequests); for `comd label`, no limit).",
      valueName: "count"))
  var maxTeacherRequests: Int?
  @Option(
    help: ArgumentHelp(
      "Rounds of asking the teacher and fine-tuning (default: 1; 4 with --preset paper, or for a "
        + "classifier with many images). Without --prompt, 2 or more run the competitive loop, in "
        + "which the student's failures decide what is asked next.", valueName: "count"))
  var iterations: Int?
  @Option(
    help: ArgumentHelp(
      "How later iterations choose from the data that the limit does not cover (default: random, "
        + "unless comd has chosen the iterations).",
      valueName: "rule"))
  var selection: SelectionRule?
  @Option(
    help: ArgumentHelp(
      "What stays on one side of the validation split and counts once: near-duplicates and frames "
        + "(auto), each folder, or nothing.", valueName: "rule"))
  var groupBy: Grouping?
  @Option(
    help: ArgumentHelp(
      "How many images or instructions are kept out of training (with --prompt, default: a "
        + "quarter, up to 200; of over 2,000, a tenth, up to 1,000; none for the "
        + "classifier of `comd label`).", valueName: "count"))
  var validationSize: Int?
  @Option(
    help: "A dataset of instructions (default: the teacher generates them).", completion: .file())
  var instructions: String?
  @Option(
    help: "Captioned images, for projector pretraining and for new instructions.",
    completion: .file())
  var captions: String?
  @Option(
    help: ArgumentHelp(
      "Instructions that the teacher generates per image (default: "
        + "\(RunOptions.defaultInstructionsPerImage)).", valueName: "count"))
  var instructionsPerImage: Int?
  @Option(
    help: ArgumentHelp(
      "Without --prompt: `paper` follows the paper's method, and `small-teacher` has prompts for a "
        + "teacher of under a billion parameters.", valueName: "name"))
  var preset: MethodPreset?
  @Option(
    help: ArgumentHelp(
      "The longer side of the student's input, with --prompt also like 512:padded or "
        + "1024:trimmed, or `original` (default: chosen by measurement). A vision-language model "
        + "needs at least one tile.",
      valueName: "pixels"))
  var resolution: TaskSettings.Resolution?
  @Option(
    help: ArgumentHelp(
      "The peak learning rate of fine-tuning (default: 5e-4, or 2e-5 without LoRA; for a task "
        + "1e-3, or 5e-5 without LoRA; 3e-5 for a classifier).",
      valueName: "rate"))
  var learningRate: Double?
  @Option(help: "The seed of the split, of training and of sampling (default: 1).")
  var seed: UInt64?

  /// The last equals sign separates the two parts, so that a class name may contain one.
  private var descriptions: [String: String] {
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
    try require("--instructions-per-image", instructionsPerImage, in: BootstrapPlan.perImageRange)
    if let teacher, !Teacher(teacher).isEndpoint, !Teacher(teacher).isHuman {
      try requireModel("--teacher", teacher)
    }
    if let student, student != ClassifierSettings.automatic {
      try requireModel("--student", ClassifierSettings.Encoder(student).model)
    }
    try requireFile("--images", images)
    try requireFile("--instructions", instructions)
    try requireFile("--captions", captions)
    for path in labels { try requireFile("--labels", path) }
    try require(
      "--max-teacher-requests", maxTeacherRequests, in: TaskSettings.maxTeacherRequestsRange)
    try require("--iterations", iterations, in: 1...1_000)
    if let learningRate, !(learningRate > 0 && learningRate <= 1) {
      throw ValidationError("--learning-rate must be above 0 and at most 1, such as 1e-4.")
    }
    if let target, !Verdict.targetRange.contains(target) {
      throw ValidationError("--target takes a fraction from 0.01 to 0.999, such as 0.95.")
    }
    try require("--validation-size", validationSize, in: 1...100_000)
  }

  var options: RunOptions {
    var options = RunOptions(
      teacher: endpoint.teacher(teacher ?? "", "--teacher"), images: images ?? "",
      prompt: asked.prompt, choices: asked.choiceNames)
    options.student = student
    options.resolution = resolution
    options.learningRate = learningRate
    options.schema = asked.schema
    options.maxNewTokens = asked.maxTokens
    options.labels = labels
    options.grouping = groupBy
    options.validationSize = validationSize
    options.calibrates = asked.calibration
    options.maxTeacherRequests = maxTeacherRequests
    options.iterations = iterations
    options.selection = selection
    options.captions = captions
    options.instructions = instructions
    options.instructionsPerImage = instructionsPerImage
    options.finetunesEncoder = finetuneEncoder
    options.descriptions = descriptions
    options.preset = preset
    options.seed = seed
    options.imageOptions = asked.imageOptions
    options.target = target
    return options
  }
}

extension TaskSettings.Resolution: ExpressibleByArgument {
  public init?(argument: String) { self.init(argument) }
}

extension Grouping: ExpressibleByArgument {}
