import ArgumentParser
import Comd
import ComdExecutors

struct RunCommand: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "run",
    abstract: "Run distillation on this machine, with a coordinator and local workers.",
    discussion: """
      The coordinator and workers communicate over authenticated TCP, as in a cluster. To resume \
      an interrupted run, rerun the same command with the same folder. To add a worker mid-run, \
      use the spare access file in keys/workers of the run's folder.

      Without a config file, pass --teacher and --images. With --prompt, the student learns that \
      one task, and the run ends with a verdict on whether it can replace the teacher. Without it, \
      the student learns to answer any question about such images, and the verdict shows its \
      agreement with the teacher by skill. The teacher writes the questions; --instructions gives \
      it examples.

      For choices, and for JSON whose fields are classes, the student is a classifier: a vision \
      encoder with a linear head for each field. With --results-from and without --teacher, a task \
      keeps the options, answers and features of that run, so another student takes no requests.

      With --selection margin, the teacher answers the items on which the student is least sure. \
      It needs several --iterations, and more data than --max-teacher-requests covers. A \
      classifier does that by default, from 1,000 requests and four times as many images on; for \
      a vision-language model, no gain has been shown. See docs/results.md.

      Example:
        comd run --teacher http://gpu-box:8000/v1 --images photos \\
          --prompt "Which material is this?" --choices glass,paper,metal
        comd run --results-from runs/first --dir runs/second \\
          --student facebook/dinov2-small:126:4
        comd run --config cluster.yaml --dir runs/first --workers 3
        comd run --teacher http://gpu-box:8000/v1 --images photos \\
          --instructions examples.jsonl
      """)

  @Option(help: "The run's config file.", completion: .file())
  var config: String?
  @OptionGroup(title: "Without a config file") var inPlaceOfSettings: SettingsFromOptions
  @Option(
    name: .customLong("dir"), help: ArgumentHelp("The run's folder.", valueName: "run"),
    completion: .directory)
  var folder = "runs/first"
  @Option(help: "Number of worker processes (default: by the models' size, cores and memory).")
  var workers: Int?
  @Option(help: "Threads per worker (default: an equal share of the machine's cores).")
  var threads: Int?
  @Flag(help: "Show the teacher's answers about a few images and a forecast, and stop.")
  var preview = false
  @OptionGroup var others: OtherResults
  @OptionGroup var facts: FactOptions
  @OptionGroup var verbosity: Verbosity

  func validate() throws {
    try require("--workers", workers, in: 1...256)
    try require("--threads", threads, in: 1...256)
  }

  func run() async throws {
    let options = inPlaceOfSettings.options
    if config == nil, others.resultsFrom == nil,
      options.teacher.model.isEmpty || options.images.isEmpty
    {
      throw ValidationError("Pass either --config, or --teacher and --images.")
    }
    if config != nil, options != RunOptions(teacher: Teacher(""), images: "") {
      throw ValidationError(
        "--config cannot be combined with --teacher, --images, --iterations or the other options "
          + "under \"without a config file\" in --help: set them in that file.")
    }
    let logFile = LogFile()
    let run = try Run(
      config.map { .config($0) } ?? .options(options), folder: folder,
      resultsFrom: others.resultsFrom, verbosity.reporter(log: logFile))
    logFile.begin(in: folder)
    if preview {
      let (findings, text) = try await untilStopped { try await run.preview() }
      return try facts.show(findings, or: text)
    }
    let workers = workers ?? run.defaultWorkers
    let threads = threads ?? defaultThreads(workers: workers)
    let result = try await withDashboard(of: run, allowsOtherPort: true) {
      try await run.start(.processes(workers), threads: threads)
    }
    let report = result.report
    try facts.show(report, or: verbosity.verbose ? reportText(report) : resultText(report))
  }
}

struct OtherResults: ParsableArguments {
  @Option(
    help: ArgumentHelp(
      "Reuse another run's results wherever models, prompts and seeds match. A task also keeps "
        + "that run's validation set.",
      valueName: "run"))
  var resultsFrom: String?

  func validate() throws {
    if let resultsFrom { try requireFile("--results-from", resultsFrom + "/run.sqlite") }
  }
}
