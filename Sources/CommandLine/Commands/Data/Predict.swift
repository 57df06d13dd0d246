import ArgumentParser
import Comd
import Foundation
import ComdTasks

struct Predict: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    abstract: "Answer one prompt for every image of a folder.",
    discussion: """
      Writes one line of JSON per image. After an interruption, or after adding images, rerun the \
      same command: it answers only those that are missing. Files that cannot be read are skipped \
      and counted.

      A student of `comd run --prompt` knows its task, and its confidence is calibrated. Any other \
      model needs --prompt. With --choices, its answer is the most probable choice, corrected for \
      its bias toward some of the words. Do not list the choices in the prompt.

      Example:
        comd predict runs/first/student new-photos --out answers.jsonl
        comd predict runs/first/student new-photos --out answers.jsonl \\
          --fallback http://gpu-box:8000/v1 --agreement 0.95
        comd predict runs/first/student archive --out all.jsonl \\
          --cluster cluster/cluster.yaml
        comd predict models/teacher photos --prompt "Which material is this?" \\
          --choices glass,paper,metal --out labels.jsonl
      """)

  @Argument(help: "A model folder, PEFT adapter, GGUF file, Hub model ID or OpenAI-compatible URL.")
  var model: String
  @Argument(help: "The folder of images; subfolders are included.", completion: .directory)
  var images: String
  @Option(help: ArgumentHelp("The JSON Lines file to write.", valueName: "file"))
  var out: String
  @OptionGroup(title: "The task, unless the model has its own") var asked: TaskOptions
  @OptionGroup(title: "Teacher") var teacher: FallbackOptions
  @Option(help: "Use this many worker processes on this machine, instead of this process.")
  var workers: Int?
  @Option(
    help: ArgumentHelp(
      "Use the workers of a cluster: listen on the addresses of this config file, with the keys "
        + "beside it.",
      valueName: "config"), completion: .file())
  var cluster: String?
  @OptionGroup var computing: ComputeOptions

  func validate() throws {
    if !Teacher(model).isEndpoint { try requireModel("the model", model) }
    try requireFile("the folder of images", images)
    if ["csv", "tsv", "parquet", "xlsx"].contains(URL(filePath: out).pathExtension.lowercased()) {
      throw ValidationError("--out is written as JSON Lines: use a name such as answers.jsonl.")
    }
    try require("--workers", workers, in: 1...256)
    try requireFile("--cluster", cluster)
    if [workers != nil, cluster != nil, Teacher(model).isEndpoint].count(where: \.self) > 1 {
      throw ValidationError("Pass only one of --workers, --cluster and the URL of an endpoint.")
    }
  }

  func run() async throws {
    var request = PredictionPlan.Request()
    request.task = try ImageTask(
      prompt: asked.prompt, choices: asked.choiceNames, schema: asked.schema,
      maxTokens: asked.maxTokens)
    request.maxTokens = asked.maxTokens
    request.calibrates = asked.calibration
    request.maxRequests = teacher.maxTeacherRequests
    request.imageOptions = asked.imageOptions
    request.files = (images, out)
    var fallback = try teacher.make(keepingIn: teacherAnswersFile(beside: out))
    fallback?.stopsOnFailure = true
    let plan = try PredictionPlan(
      fallback == nil ? teacher.endpoint.teacher(model, "the model's URL") : Teacher(model),
      asked: request, options: computing.options, fallback: fallback, terminal)
    let placement: PredictionPlan.Placement =
      workers.map { .localWorkers($0) } ?? cluster.map { .cluster(config: $0) } ?? .thisProcess
    do {
      try await untilStopped { _ = try await plan.predict(folder: images, to: out, on: placement) }
    } catch is CancellationError {
      throw ComdError.stopped("stopped; rerun the same command to resume")
    }
  }
}
