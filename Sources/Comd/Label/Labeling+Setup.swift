import ComdCoordinatorRuntime
import ComdDomain
import Foundation
import ComdLocations
import ComdRecipes
import ComdSettings
import ComdStore
package import ComdTasks

extension Labeling {
  /// Checks the options, creates or opens the run, and downloads its models. It blocks.
  ///
  /// - Parameter folder: see `runFolder`.
  package init(
    _ options: RunOptions, targets: CertificateTargets, folder: String, resultsFrom: String?,
    out: String, format: OutputFormat? = nil, _ reporter: Reporter
  ) throws {
    try Self.requireValid(targets, for: options)
    self.out = try AnswerOutput(
      out, OutputFormat(format, out: out), of: .label, images: ImageInputs(folder: options.images),
      choices: options.choices)
    self.targets = targets
    var options = options
    options.goal = .labeling(agreement: targets.agreement)
    run = try Run(.options(options), folder: folder, resultsFrom: resultsFrom, reporter)
    options.teacher.servedModel = run.settings.endpoints[.teacher]?.model
    teacher = options.teacher
    if hasStudent { try requireUnchangedInputs() }
  }

  /// Refuses another teacher, and labels that have been edited. A run does that when it resumes,
  /// but one that has its student is not started again.
  private func requireUnchangedInputs() throws {
    let log = run.reporter.serviceLog("coordinator")
    let inputs = try Preparation(run.settings, runFolder: run.folder, log: log)
    defer { inputs.store.close() }
    try inputs.requireSameTeacher()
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
    guard options.prompt != nil else { throw ComdError.invalidInput("labeling needs a --prompt") }
    guard options.target == nil else {
      throw ComdError.invalidInput("--target is for a run's verdict; to label, pass --agreement")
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
