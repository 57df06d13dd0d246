import ArgumentParser
import Comd
import ComdLabeling
import ComdPlatform
import ComdSettings
import ComdTaskRules
import Foundation
import Logging

struct Label: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    abstract: "Label a folder with few requests, and certify the agreement with the teacher.",
    usage: "comd label --teacher <teacher> --images <images> --prompt <prompt>\n"
      + "  --out <path> [<options>]",
    discussion: """
      A student learns the task from the teacher's answers for a few hundred images, and then \
      labels the whole folder. The teacher replaces the answers that are most \
      likely wrong, and checks a random sample, until the agreement holds at 90 % confidence. \
      The output uses the teacher's answer whenever there is one.

      Rerun the same command after an interruption, after adding images, or with a higher limit or \
      target: stored answers are reused. If the budget runs out, the student labels the \
      remaining images, and the summary says which agreement is certified. See docs/labeling.md.

      Example:
        comd label --teacher http://gpu-box:8000/v1 --images photos \\
          --prompt "Which material is this?" --choices glass,paper,metal \\
          --out answers.jsonl --agreement 0.95
        comd label --teacher human --images photos --prompt "Is it damaged?" \\
          --choices intact,damaged --out answers.csv
        comd label … --out sorted --format links
        comd label … --out a.csv --recall glass=0.9 --teacher-price 2,8 --budget 20
      """)

  @OptionGroup var file: ConfigOptions
  @OptionGroup(title: "Output and certificate") var certificate: CertificateOptions
  @OptionGroup var flags: SharedSettingFlags
  @Option(
    name: .customLong("dir"),
    help: ArgumentHelp(
      "The run's folder (default: beside --out, ending in .run).", valueName: "run"),
    completion: .directory)
  var folder: String?
  @Option(help: "Number of worker processes for training (default: by cores and memory).")
  var workers: Int?
  @Option(help: "Threads per worker (default: an equal share of the machine's cores).")
  var threads: Int?
  @Option(
    help: ArgumentHelp(
      "Predict the folder on a cluster, as `comd predict` does.", valueName: "config"),
    completion: .file())
  var cluster: String?
  @Flag(help: "Check the inputs, show a few of the teacher's answers and a forecast, and stop.")
  var preview = false
  @OptionGroup var others: OtherResults
  @OptionGroup var facts: FactOptions
  @OptionGroup var verbosity: Verbosity

  func validate() throws {
    try require("--workers", workers, in: 1...256)
    try require("--threads", threads, in: 1...256)
    try requireFile("--cluster", cluster)
  }

  func run() async throws {
    let logFile = LogFile()
    var options = try file.options(applying: flags.apply)
    options.defaults.workers = workers
    guard !options.teacher.model.isEmpty, let images = options.images, options.prompt != nil else {
      throw ComdError.invalidInput("pass --teacher, --images and --prompt")
    }
    let out = certificate.out
    let labeling = try Labeling(
      options,
      targets: CertificateTargets(
        agreement: certificate.agreement, recall: certificate.recallTargets),
      folder: Labeling.runFolder(named: folder, images: images, out: out),
      resultsFrom: others.resultsFrom, out: out, format: certificate.output.format,
      verbosity.reporter(log: logFile))
    logFile.begin(in: labeling.run.folder)
    if preview { return try await facts.showPreview { try await labeling.preview() } }
    let workers = workers ?? labeling.run.defaultWorkers
    let placement: PredictionPlan.Placement = cluster.map { .cluster(config: $0) } ?? .thisProcess
    let summary: LabelSummary
    do {
      summary = try await withDashboard(of: labeling.run, allowsOtherPort: true) {
        try await labeling.label(
          on: .processes(workers), predictingOn: placement,
          threads: threads.map { $0 * workers } ?? defaultThreads())
      }
    } catch is CancellationError {
      throw ComdError.stopped("stopped; rerun the same command to resume")
    }
    if !summary.isCertified {
      log("comd: the target is not reached", .warning)
    }
    try facts.show(summary, or: summary.text(out: out, teacher: options.teacher))
  }
}

/// What `comd label` writes, what it has to certify, and what that may take.
struct CertificateOptions: ParsableArguments {
  @Option(help: ArgumentHelp("The file or the folder to write.", valueName: "path"))
  var out: String
  @OptionGroup var output: FormatOption
  @Option(
    help: ArgumentHelp(
      "The fraction of the images on which the teacher has to agree.", valueName: "fraction"))
  var agreement = Verdict.fallbackAgreement
  // A class may begin with a minus sign.
  @Option(
    parsing: .unconditionalSingleValue,
    help: ArgumentHelp(
      "The minimum recall of a class, such as glass=0.9. May be repeated.",
      valueName: "class=fraction"))
  var recall: [String] = []

  var recallTargets: [String: Double] {
    get throws {
      try recall.reduce(into: [:]) { targets, text in
        guard let parts = text.wholeMatch(of: /(.+)=([0-9.]+)/), let target = Double(parts.2),
          TaskSettings.agreementRange.contains(target)
        else { throw ValidationError("--recall takes a class and a fraction, such as glass=0.9.") }
        targets[String(parts.1)] = target
      }
    }
  }

  func validate() throws {
    guard TaskSettings.agreementRange.contains(agreement) else {
      throw ValidationError("--agreement takes a fraction from 0.01 to 0.9999, such as 0.95.")
    }
    _ = try recallTargets
  }
}
