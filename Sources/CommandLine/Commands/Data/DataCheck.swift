import ArgumentParser
import Comd
import ComdCoordinatorRuntime
import ComdDistillation
import ComdDomain
import ComdExecutors
import Foundation
import ComdRecipes
import ComdSettings
import ComdStore
import ComdWorkerRuntime

struct DataCheck: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "check",
    abstract: "Check a run's models and data, and estimate its memory and time.",
    discussion: """
      Reports skipped records and why, image sizes, token counts, the number of training steps, \
      memory per worker, and the run's duration, estimated from a short trial on this machine. \
      With --dir, a run started in that folder does not have to read the data again.

      Example:
        comd data check --config cluster.yaml --dir runs/first
        comd data check --config cluster.yaml --trial 0 --json
      """)

  @Option(help: "The run's config file.", completion: .file())
  var config: String
  @Option(name: .customLong("dir"), help: ArgumentHelp("The run's folder.", valueName: "run"))
  var folder: String?
  @Option(help: "Instructions in the timing trial (more if it runs quickly); 0 skips the trial.")
  var trial = 24
  @OptionGroup var facts: FactOptions

  func validate() throws { try require("--trial", trial, in: 0...1_000) }

  func run() async throws {
    var settings = try RunSettings.load(file: config, inputs: .mustExist)
    let scratchFolder = try ScratchFolder(for: "check")
    defer { scratchFolder.remove() }
    let scratch = scratchFolder.path
    settings = try settings.withModels(
      of: folder ?? (settings.task == nil ? nil : scratch + "/run"), terminal)
    let found = try await untilStopped { [settings] in try await check(settings, scratch: scratch) }
    if facts.json { try printJSON(found) }
    if !found.inputs.problems.isEmpty {
      throw ComdError.failed(
        "a run cannot start with these inputs:\n" + found.inputs.problems.joined(separator: "\n"))
    }
  }

  /// Prints the findings first, because the trial is slow.
  private func check(_ settings: RunSettings, scratch: String) async throws -> Found {
    let check = try InputCheck(
      settings, runFolder: folder ?? scratch + "/run",
      log: makeQuietLogger("data check"))
    defer { try? check.close() }
    let (inputs, trialInputs) = try await withThrowingTaskGroup(of: Void.self) { group in
      group.addTask {
        while !Task.isCancelled {
          if let step = check.step { liveLine.show(ProgressUpdate(step).text) }
          try await Task.sleep(for: .milliseconds(200))
        }
      }
      defer { group.cancelAll() }
      return try check.read()
    }
    var found = Found(inputs: inputs, servers: ServerRequests.all(settings, inputs))
    // A classifier takes minutes, and little memory.
    if inputs.problems.isEmpty, settings.classifier == nil {
      found.memoryBytes = try WorkerMemory(
        settings, rows: inputs.sampleTokens?.most ?? 0, workers: Found.workerCounts)
    }
    if !facts.json { printFact(found.text) }
    guard let trialInputs, trial > 0, settings.classifier == nil else { return found }
    found.seconds = try await estimate(settings, inputs, trialInputs, check, scratch: scratch)
    if !facts.json {
      printFact(found.timeText(iterations: settings.loopMethod(for: inputs).iterations))
    }
    return found
  }

  // MARK: - Time estimate

  private func estimate(
    _ settings: RunSettings, _ inputs: InputReport, _ trialInputs: TrialInputs,
    _ check: InputCheck, scratch: String
  ) async throws -> TimeEstimate {
    let pretraining = inputs.trainings.first { $0.name == InputReport.pretrainingName }
    let conversations = pretraining?.samples ?? 0
    let batch = settings.pretrain.batch
    let sizes = [1, 3, 12, 48, 192].map { thirds in
      (
        questions: min(max(1, trial * thirds / 3), inputs.questions, TrialInputs.most),
        conversations: min(batch * thirds, conversations, TrialInputs.most)
      )
    }
    var trials: [TimeEstimate.Trial] = []
    for (number, size) in sizes.enumerated() {
      if number > 0, size == sizes[number - 1] { continue }
      // A short trial mostly measures the workers' startup time for each phase.
      if number > 1, let last = trials.last, last.seconds.values.reduce(0, +) > 15 { break }
      let folder = "\(scratch)/trial-\(number)"
      var reporter = Reporter { _ in }
      reporter.serviceLog = makeQuietLogger
      reporter.onStatus = {
        liveLine.show("trial with \(size.questions) instructions: \($0.progressText)")
      }
      let trial = try check.writeTrial(
        trialInputs, instructions: size.questions, conversations: size.conversations,
        to: folder + "/data")
      _ = try await Run(trying: trial, folder: folder + "/run", reporter)
        .start(.processes(1), threads: defaultThreads())
      var seconds: [String: Double] = [:]
      let store = try RunStore(reading: folder + "/run")
      let phases = try store.phases()
      for (phase, next) in zip(phases, phases.dropFirst()) {
        seconds[String(phase.name.prefix { $0 != " " })] = next.at - phase.at
      }
      trials.append(
        TimeEstimate.Trial(
          conversations: try store.pretrainingSamples(), questions: size.questions, seconds: seconds
        ))
    }
    return TimeEstimate(
      trials: trials.suffix(2), conversations: conversations, questions: inputs.questions,
      firstInstructions: inputs.firstInstructions, method: settings.loopMethod(for: inputs))
  }
}
