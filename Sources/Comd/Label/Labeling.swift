import ComdCoordinatorRuntime
package import ComdLabeling
import ComdMessages
import ComdPlatform
import ComdSettings
import Foundation

/// A run of `LabelingRecipe`. Both `comd label` and the library's `label` start it here.
package struct Labeling: Sendable {
  package let run: Run
  let targets: CertificateTargets
  let out: AnswerOutput

  /// Checks the options, creates or opens the run, and downloads its models. It blocks.
  ///
  /// - Parameter folder: see `runFolder`.
  package init(
    _ options: RunOptions, targets: CertificateTargets, folder: String, resultsFrom: String?,
    out: String, format: OutputFormat? = nil, _ reporter: Reporter
  ) throws {
    try Self.requireValid(targets, for: options)
    self.out = try AnswerOutput(
      out, OutputFormat(format, out: out), of: .label,
      images: ImageInputs(folder: options.images ?? ""),
      choices: options.choices)
    self.targets = targets
    var options = options
    options.defaults = RunOptions.Defaults(
      maxTeacherRequests: RunSettings.noRequestLimit,
      classifierIterations: LabelingPlan.iterations, resumesFromConfig: false)
    run = try Run(options, folder: folder, resultsFrom: resultsFrom, reporter)
  }

  /// Runs to the end. The same call resumes the run, or brings its output up to date.
  ///
  /// - Parameters:
  ///   - workers: they train the student, and run a local teacher.
  ///   - threads: for all workers together.
  package func label(
    on workers: LocalCluster.Workers, predictingOn placement: PredictionPlan.Placement, threads: Int
  ) async throws -> LabelSummary {
    let folder = LabeledFolder(self, predictingOn: placement, threads: threads)
    var run = configuredRun(for: folder)
    if case .cluster = placement {
      // The usual ports are left to the cluster's workers.
      run.settings.coordinator.control.port = 0
      run.settings.coordinator.bulk.port = 0
    }
    _ = try await run.start(workers, threads: Run.threadsPerWorker(threads, workers: workers.count))
    guard let summary = folder.summary else { preconditionFailure("the recipe writes the output") }
    return summary
  }

  /// See `Run.preview`.
  package func preview() async throws -> PreviewFindings {
    try await configuredRun(for: LabeledFolder(self, predictingOn: .thisProcess, threads: 1))
      .preview()
  }

  private func configuredRun(for folder: LabeledFolder) -> Run {
    var labeling = run
    labeling.makeRecipe = { [targets] settings in
      LabelingRecipe(settings, targets: targets) { try await folder.predict(with: $0, $1) }
    }
    return labeling
  }

  /// The run's folder: the one that the user has named, or else one beside the output.
  ///
  /// - Throws: `invalidInput` if the run's own images would be taken for the user's.
  package static func runFolder(named: String?, images: String, out: String) throws -> String {
    let folder = named ?? defaultRunFolder(beside: out, images: images)
    if isListed(absolutePath(folder), among: images) {
      throw ComdError.invalidInput("--dir is inside of --images: name another folder")
    }
    if (absolutePath(folder) + "/").hasPrefix(absolutePath(out) + "/") {
      throw ComdError.invalidInput("the run's folder is inside of --out: name another with --dir")
    }
    return folder
  }

  /// For `answers.jsonl` this is `answers.run`, or the hidden `.answers.run` among the images.
  private static func defaultRunFolder(beside out: String, images: String) -> String {
    func runFolder(of file: String) -> String { (file as NSString).deletingPathExtension + ".run" }
    let path = runFolder(of: absolutePath(out))
    guard isListed(path, among: images) else { return runFolder(of: out) }
    return (path as NSString).deletingLastPathComponent + "/." + lastPart(of: path)
  }

  /// Whether the listing of the images would enter a folder. It skips only hidden ones.
  ///
  /// - Parameter folder: an absolute path, which need not exist yet.
  private static func isListed(_ folder: String, among images: String) -> Bool {
    let parent = resolved((folder as NSString).deletingLastPathComponent + "/.")
    let path = parent + "/" + lastPart(of: folder)
    let root = resolved(images)
    let isHidden = path.dropFirst(root.count).contains("/.")
    return path.hasPrefix(root + "/") && !isHidden
  }

  private static func requireValid(_ targets: CertificateTargets, for options: RunOptions) throws {
    guard options.prompt != nil else {
      throw SettingsError(key: "task.prompt", "labeling needs one")
    }
    guard options.target == nil else {
      throw ComdError.invalidInput(
        "task.target is only for a run's verdict: remove that key, and pass --agreement")
    }
    let fractions = [targets.agreement] + targets.recall.values
    guard fractions.allSatisfy(TaskSettings.agreementRange.contains) else {
      throw ComdError.invalidInput("--agreement and --recall take fractions from 0.01 to 0.9999")
    }
    let choices = options.choices ?? []
    if let unknown = targets.recallClasses.first(where: { !choices.contains($0) }) {
      throw ComdError.invalidInput("--recall: '\(unknown)' is not one of --choices")
    }
  }
}
