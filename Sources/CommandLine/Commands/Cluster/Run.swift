import ArgumentParser
import Comd
import ComdPlatform
import ComdSettings
import ComdStore
import ComdTask

struct RunCommand: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "run",
    abstract: "Train a student on this machine, and measure how well it agrees with the teacher.",
    discussion: """
      With --prompt, the student learns one task, and the run ends with a verdict on whether it \
      can replace the teacher. If the answers are classes, the student is a classifier: a vision \
      encoder with linear heads. Otherwise it is a small vision-language model. See docs/tasks.md.

      Without --prompt, the student learns to answer any question about your kind of images. The \
      teacher writes the questions, and --instructions gives it examples. See docs/open-ended.md.

      Check the teacher's answers with --preview first. To resume an interrupted run, rerun the \
      same command. To train another student on a task's answers, without new requests, add \
      --results-from, `--max-teacher-requests 0` and another --dir.

      Example:
        comd run --teacher http://gpu-box:8000/v1 --images photos \\
          --prompt "Which material is this?" --choices glass,paper,metal
        comd run --config runs/first/cluster.yaml --results-from runs/first \\
          --max-teacher-requests 0 --dir runs/second \\
          --student facebook/dinov2-small:126:4
        comd run --config cluster.yaml --dir runs/first --workers 3
        comd run --teacher http://gpu-box:8000/v1 --images photos \\
          --instructions examples.jsonl
      """)

  @OptionGroup var file: ConfigOptions
  @OptionGroup var flags: AllSettingFlags
  @Option(
    name: .customLong("dir"), help: ArgumentHelp("The run's folder.", valueName: "run"),
    completion: .directory)
  var folder = "runs/first"
  @Option(help: "Number of worker processes (default: by the models' size, cores and memory).")
  var workers: Int?
  @Option(help: "Threads per worker (default: an equal share of the machine's cores).")
  var threads: Int?
  @Flag(help: "Check the inputs, show a few of the teacher's answers and a forecast, and stop.")
  var preview = false
  @OptionGroup var others: OtherResults
  @OptionGroup var facts: FactOptions
  @OptionGroup var verbosity: Verbosity

  func validate() throws {
    try require("--workers", workers, in: 1...256)
    try require("--threads", threads, in: 1...256)
  }

  func run() async throws {
    var options = try file.options(applying: flags.apply)
    options.defaults.workers = workers
    if file.config == nil, options.teacher.model.isEmpty, options.images == nil {
      if let earlier = others.resultsFrom {
        throw ComdError.invalidInput(
          "--results-from copies answers, but no options. Repeat the options of that run, or name "
            + "its config file: `\(retrainingCommand(after: earlier))`")
      }
      throw ComdError.invalidInput(
        "pass either --config, or --teacher and --images. To resume a run or to change its "
          + "--target, repeat its original command. See `comd run --help`")
    }
    let logFile = LogFile()
    let run = try Run(
      options, folder: folder, resultsFrom: others.resultsFrom, verbosity.reporter(log: logFile))
    logFile.begin(in: folder)
    if preview { return try await facts.showPreview { try await run.preview() } }
    let workers = workers ?? run.defaultWorkers
    let threads = threads ?? defaultThreads(workers: workers)
    let result = try await withDashboard(of: run, allowsOtherPort: true) {
      try await run.start(.processes(workers), threads: threads)
    }
    if verbosity.verbose { return try facts.show(result.report, or: reportText(result.report)) }
    try facts.showVerdict(of: result.report, runFolder: folder)
  }
}

struct OtherResults: ParsableArguments {
  @Option(
    help: ArgumentHelp(
      "Reuse another run's answers wherever models, prompts and seeds match. With more data or a "
        + "higher limit, an open-ended run keeps all answers of a finished one. They count toward "
        + "--max-teacher-requests.",
      valueName: "run"))
  var resultsFrom: String?

  func validate() throws {
    if let resultsFrom { try requireFile("--results-from", resultsFrom + "/run.sqlite") }
  }
}
