import ArgumentParser
import Comd
import ComdDistillation
import ComdSettings
import ComdTasks

/// Options for a run without a config file: models and images are given on the command line.
struct SettingsFromOptions: ParsableArguments {
  @OptionGroup(title: "Teacher and task") var inputs: InputOptions
  @OptionGroup(title: "Requests and validation") var plan: PlanOptions
  @OptionGroup(title: "Open-ended instructions") var openEnded: InstructionOptions
  @OptionGroup(title: "Teacher at an endpoint") var endpoint: EndpointOptions
  @OptionGroup(title: "Student") var training: StudentOptions
  @OptionGroup(title: "Images and answers") var answering: AnsweringOptions

  var options: RunOptions {
    var options = inputs.options(endpoint, training, answering)
    options.maxTeacherRequests = plan.maxTeacherRequests
    options.target = plan.target
    options.validationSize = plan.validationSize
    options.iterations = plan.iterations
    options.selection = plan.selection
    options.instructions = openEnded.instructions
    options.captions = openEnded.captions
    options.instructionsPerImage = openEnded.instructionsPerImage
    options.preset = openEnded.preset
    return options
  }
}

/// How `comd run` spends its requests.
struct PlanOptions: ParsableArguments {
  @Option(
    help: ArgumentHelp(
      "The request limit of the whole run, including previews and retries (default: "
        + "\(TaskSettings.defaultMaxTeacherRequests) with --prompt, otherwise "
        + "\(RunOptions.defaultRequestsForInstructions)).", valueName: "count"))
  var maxTeacherRequests: Int?
  @Option(
    help: ArgumentHelp(
      "The agreement with the teacher at which a task's student is good enough (default: "
        + "\(Verdict.defaultTarget)). Changing it on a finished run only recomputes the verdict.",
      valueName: "fraction"))
  var target: Double?
  @Option(
    help: ArgumentHelp(
      "How many images or instructions are held out for validation. With --prompt, the default is "
        + "a quarter of the images, up to 200; above 2,000 images, it is a tenth, up to 1,000. "
        + "Without --prompt, see docs/reference/open-ended.md.",
      valueName: "count"))
  var validationSize: Int?
  @Option(
    help: ArgumentHelp(
      "The number of rounds of asking the teacher and training (default: 1; 4 with --preset "
        + "paper, or if comd chooses --selection margin). Without --prompt, 2 or more run the "
        + "competitive loop, in which the student's failures decide what is asked next.",
      valueName: "count"))
  var iterations: Int?
  @Option(
    help: ArgumentHelp(
      "How later iterations choose what the teacher answers: at random, or where the student is "
        + "least sure (default: margin for a classifier with at least 1000 requests and four "
        + "images per request, unless --iterations or an earlier run decides; otherwise random).",
      valueName: "rule"))
  var selection: SelectionRule?

  func validate() throws {
    try requirePlan(
      requests: maxTeacherRequests, iterations: iterations, validationSize: validationSize)
    if let target, !Verdict.targetRange.contains(target) {
      throw ValidationError("--target takes a fraction from 0.01 to 0.999, such as 0.95.")
    }
  }
}

/// The options of a run without `--prompt`.
struct InstructionOptions: ParsableArguments {
  @Option(
    help: """
      Example questions, as a JSON Lines file with the fields `image` and `question`, or in \
      LLaVA's format. By default, the teacher writes the first questions.
      """, completion: .file())
  var instructions: String?
  @Option(
    help: "Captioned images, for projector pretraining and for new instructions.",
    completion: .file())
  var captions: String?
  @Option(
    help: ArgumentHelp(
      "Without --instructions: how many seed questions the teacher writes per image (default: "
        + "\(RunOptions.defaultInstructionsPerImage)).", valueName: "count"))
  var instructionsPerImage: Int?
  @Option(
    help: ArgumentHelp(
      "Without --prompt: `paper` follows the paper's method, and `small-teacher` has prompts for a "
        + "teacher of under a billion parameters.", valueName: "name"))
  var preset: MethodPreset?

  func validate() throws {
    try require("--instructions-per-image", instructionsPerImage, in: BootstrapPlan.perImageRange)
    try requireFile("--instructions", instructions)
    try requireFile("--captions", captions)
  }
}
