import ComdLabeling
public import ComdPlatform
import ComdSettings
public import ComdTaskRules

/// Answers a task for every image of a folder, at a certified agreement with the teacher and with
/// few requests to it. This is `comd label`, with the workers in this process.
///
///     let options = RunOptions(
///       teacher: Teacher("http://gpu-box:8000/v1"), images: "photos",
///       prompt: "Which material is this?", choices: ["glass", "paper", "metal"])
///     let summary = try await label(options, to: "labels.csv", agreement: 0.95)
///
/// Repeat the call after an interruption, after adding images, or with a higher limit or target.
/// Stored answers are reused, and the student is not trained again.
///
/// - Parameters:
///   - options: the task, which needs a `prompt`.
///   - output: the file to write, or the folder for class folders.
///   - format: nil for JSON Lines, or for CSV if the output's name ends in `.csv`.
///   - agreement: the fraction of the images on which the teacher has to agree, at 90 % confidence.
///   - recall: for rare choices, the fraction of their images that has to be found.
///   - folder: the run's folder; nil for one beside `output` whose name ends in `.run`.
///   - resultsFrom: the folder of another run, whose answers are reused.
///   - workers: for training, and for a local teacher. The labels do not depend on their number.
///   - threads: for all workers together.
/// - Returns: the certificates and the cost. If the budget or the request limit runs out, the
///   student labels the remaining images, and `isCertified` may be false.
/// - Throws: `invalidInput`, also if `output` has been edited. `stopped` if the task is cancelled.
@discardableResult
public func label(
  _ options: RunOptions, to output: String, format: OutputFormat? = nil,
  agreement: Double = Verdict.fallbackAgreement,
  recall: [String: Double] = [:], folder: String? = nil, resultsFrom: String? = nil,
  workers: Int = 1, threads: Int = defaultThreads(), onEvent: @escaping EventHandler = { _ in }
) async throws(ComdError) -> LabelSummary {
  try Run.requireValid(workers: workers)
  let reporter = Reporter(onEvent)
  let targets = CertificateTargets(agreement: agreement, recall: recall)
  return try await libraryCall {
    try InferenceOptions(threads: threads).requireValid()
    let labeling = try await onOwnThread {
      let folder = try Labeling.runFolder(named: folder, images: options.images ?? "", out: output)
      try requirePrivate(runFolder: folder, reporter)
      return try Labeling(
        options, targets: targets, folder: folder, resultsFrom: resultsFrom, out: output,
        format: format, reporter)
    }
    try labeling.run.requireModelAsTeacher()
    return try await labeling.label(
      on: .tasks(workers), predictingOn: .thisProcess, threads: threads)
  }
}
