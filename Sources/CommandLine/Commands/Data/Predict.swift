import ArgumentParser
import Comd
import ComdTaskRules
import Foundation

struct Predict: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    abstract: "Run a student or another model on image files or folders.",
    discussion: """
      Writes JSON Lines, CSV, or a folder for each class, and never changes the images. \
      After an interruption, or after adding images, \
      rerun the same command: it answers only those that are missing. Files that cannot be read \
      are skipped and counted.

      A student of `comd run --prompt` knows its task, and its confidence is calibrated. Any other \
      model needs --prompt. With --choices, its answer is the most probable choice, corrected for \
      its bias toward some of the words. Do not list the choices in the prompt.

      Example:
        comd predict runs/first/student bottle.jpg
        comd predict runs/first/student january february --out answers.csv
        comd predict runs/first/student new-photos --out sorted --format links
        comd predict runs/first/student new-photos --out answers.jsonl \\
          --fallback http://gpu-box:8000/v1 --agreement 0.95
        comd predict runs/first/student archive --out all.jsonl \\
          --cluster cluster/cluster.yaml
        comd predict models/teacher photos --prompt "Which material is this?" \\
          --choices glass,paper,metal --out labels.jsonl
      """)

  @Argument(help: "A model folder, PEFT adapter, GGUF file, Hub model ID or OpenAI-compatible URL.")
  var model: String
  @Argument(
    help: "Image files, or folders of images; subfolders are included.", completion: .file())
  var images: [String]
  @Option(
    help: ArgumentHelp(
      "The file or the folder to write. If it is omitted, the answers for individual image files "
        + "go to standard output.",
      valueName: "path"))
  var out: String?
  @OptionGroup var output: FormatOption
  @OptionGroup(title: "Task (not needed for a student of `comd run --prompt`)") var asked:
    TaskOptions
  @OptionGroup(title: "Images and answers") var answering: AnsweringOptions
  @OptionGroup(title: "Teacher") var teacher: FallbackOptions
  @Option(help: "Use this many worker processes on this machine, instead of this process.")
  var workers: Int?
  @Option(
    help: ArgumentHelp(
      "Use the workers of a cluster: listen on the addresses of this config file, with the keys "
        + "beside it.",
      valueName: "config"), completion: .file())
  var cluster: String?
  @OptionGroup var computing: InferenceFlags

  func validate() throws {
    if !Teacher(model).isEndpoint { try requireModel("<model>", model) }
    for path in images { try requireFile("<images>", path) }
    if let out {
      try validating { _ = try PredictionOutput(out, format: output.format) }
    } else {
      try requirePrintable()
    }
    try require("--workers", workers, in: 1...256)
    try requireFile("--cluster", cluster)
    if [workers != nil, cluster != nil, Teacher(model).isEndpoint].count(where: \.self) > 1 {
      throw ValidationError("Pass only one of --workers, --cluster and the URL of an endpoint.")
    }
  }

  /// Printed answers cannot be resumed from, so they must not take long or cost money.
  private func requirePrintable() throws {
    if let folder = images.first(where: { access($0 + "/.", F_OK) == 0 }) {
      throw ValidationError("\(folder) is a folder: pass --out, such as --out answers.csv.")
    }
    if Teacher(model).isEndpoint || teacher.fallback != nil {
      throw ValidationError("Pass --out: the teacher's answers are kept beside it.")
    }
    if output.format != nil { throw ValidationError("--format needs --out.") }
  }

  func run() async throws {
    let scratch = out == nil ? try ScratchFolder(for: "answers") : nil
    defer { scratch?.remove() }
    let destination = try PredictionOutput(
      out ?? "\(scratch?.path ?? "")/answers.jsonl", format: output.format)
    let inputs = ImageInputs(images)
    let earlier = try EarlierOptions(ofPredictions: destination.predictions)
    var options = computing.options
    options.precision = options.precision ?? earlier.precision
    var request = PredictionPlan.Request()
    request.maxTokens = answering.maxTokens ?? earlier.maxTokens
    request.task = try ImageTask(
      prompt: asked.prompt, choices: asked.choiceNames, schema: asked.schema,
      maxTokens: request.maxTokens)
    request.calibrates = answering.calibration
    request.maxRequests = teacher.maxTeacherRequests
    request.imageOptions = answering.imageOptions
    request.files = (inputs, destination.predictions)
    var fallback = try teacher.make(keepingIn: teacherAnswersFile(beside: destination.predictions))
    fallback?.stopsOnFailure = true
    if teacher.agreement == nil, let agreement = earlier.agreement {
      fallback?.agreement = agreement
    }
    let plan = try PredictionPlan(
      fallback == nil ? teacher.endpoint.teacher(model, "the model's URL") : Teacher(model),
      asked: request, options: options, fallback: fallback, terminal)
    let placement: PredictionPlan.Placement =
      workers.map { .localWorkers($0) } ?? cluster.map { .cluster(config: $0) } ?? .thisProcess
    do {
      guard out == nil else {
        return try await untilStopped {
          try await destination.write(plan, about: inputs, on: placement)
        }
      }
      let file = destination.predictions
      try await untilStopped {
        _ = try await plan.predict(inputs, to: file, isIntermediate: true, on: placement)
      }
      for line in try String(contentsOfFile: file, encoding: .utf8).split(separator: "\n") {
        printAnswer(String(line))
      }
    } catch is CancellationError {
      throw ComdError.stopped("stopped; rerun the same command to resume")
    }
  }
}
