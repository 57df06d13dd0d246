import ComdDatasets
import ComdDistillation
import ComdDomain
import ComdFormats
import ComdLocations
import ComdRecipes
import ComdSettings
import ComdStore
import ComdTasks
import ComdTransformer
import Foundation

// A run that is started with options saves them as a config file, so that a cluster can resume it.

extension RunOptions {
  /// The fact with the text that comd wrote, which shows whether the user has edited the file.
  private static let configTextFact = "options_config"
  private static let listedChangesMax = 3

  /// Turns the options into settings, and writes them to the config file at `path`.
  ///
  /// - Throws: `invalidInput` if the file has other settings that must not be replaced.
  func save(as path: String, in folder: String, _ reporter: Reporter) throws -> RunSettings {
    let fileExists = FileManager.default.fileExists(atPath: path)
    let saved = fileExists ? try RunSettings.load(file: path) : nil
    if let saved { try requireRelated(to: saved, in: folder) }
    let requested = try settings(in: folder, saved: saved, reporter)
    let configText = "# Written by comd from the options of this run.\n" + requested.redacted
    // Parsing validates the options like any config file: numbers must be in range, and input files
    // must exist. The result also lacks secrets, as `saved` does, so the two can be compared.
    let replacement = try RunSettings.parse(configText, file: path, inputs: .mustExist)
    if replacement == saved { return requested }
    if let saved, try !Self.canReplace(saved, with: replacement, at: path, in: folder) {
      let message = try conflictMessage(saved, requested, at: path, in: folder)
      throw ComdError.invalidInput(message)
    }
    try requested.requireEnoughImages()
    try requireInstructionFormat()
    // Reading the configs keeps a misspelled or unsupported model name from being saved.
    for model in [teacher.model, requested.models.student.path] where hubName(model) != nil {
      _ = try ModelConfig(folder: ModelSource.path(of: model, weights: false, reporter))
    }

    let store = try RunStore(folder: folder)
    defer { store.close() }
    try store.setFact(Self.configTextFact, configText)
    try write(Data(configText.utf8), toFile: path)
    reporter.info("saved these options as \(path)")
    return requested
  }

  /// Refuses a folder whose run has other images and another prompt, as when `--dir` is forgotten.
  private func requireRelated(to saved: RunSettings, in folder: String) throws {
    guard !images.isEmpty, resolved(images) != resolved(saved.data.images),
      prompt != saved.task?.definition.prompt,
      (try? RunStore(reading: folder).hasStarted()) == true
    else { return }
    throw ComdError.invalidInput(
      "\(folder) already has a different run, on the images in \(saved.data.images). To start a "
        + "new run, name another folder with --dir")
  }

  /// Refuses a file of instructions that is unreadable or not JSON, before any model is downloaded.
  private func requireInstructionFormat() throws {
    guard let instructions else { return }
    var file = InstructionFile(instructions)
    guard case .failure(let problem) = file.next(), !problem.isRecordProblem else { return }
    switch problem.kind {
    case .unreadable, .unknownFormat: throw ComdError.invalidInput("\(problem)")
    default: return
    }
  }

  private static func canReplace(
    _ saved: RunSettings, with replacement: RunSettings, at path: String, in folder: String
  ) throws -> Bool {
    let store = try? RunStore(reading: folder)
    // Replacing an edited file would lose the user's changes.
    let isUnedited = try store?.fact(configTextFact) == Run.ConfigFile(reading: path).text
    guard isUnedited else { return false }
    // Options may change freely until the run starts, so that the user can act on a preview.
    if try store?.hasStarted() == false { return true }
    var adjusted = saved.withAdjustableValues(of: replacement)
    if try store?.allowsNewTokenLimits() == true {
      adjusted.maxTokens = replacement.maxTokens
      adjusted.task?.definition.maxTokens = replacement.maxTokens.answer
    }
    return adjusted == replacement
  }

  /// Names the first differences by their keys in the config file, and says how to go on.
  private func conflictMessage(
    _ saved: RunSettings, _ requested: RunSettings, at path: String, in folder: String
  ) throws -> String {
    let old = try settingsByKey(saved.redacted)
    let new = try settingsByKey(requested.redacted)
    let changedKeys = Set(old.keys).union(new.keys).filter { old[$0] != new[$0] }
    let changes = changedKeys.sorted().prefix(Self.listedChangesMax).map { key in
      "\(key) was \(old[key] ?? "not set"), and is now \(new[key] ?? "not set")"
    }

    var message = "\(path) has other settings than these options"
    if !changes.isEmpty { message += " (\(changes.joined(separator: "; ")))" }
    if !defaults.resumesFromConfig {
      message += ". To resume it, pass its options"
    } else {
      message += ". To resume the run, pass `--config \(path) --dir \(folder)`"
    }
    message += ". To start another run, which reuses the answers to identical requests, add "
    message += "`--results-from \(folder)` and another --dir"
    return message
  }
}

extension RunSettings {
  /// A copy that takes from `other` the values that may change after a run has started, because
  /// they invalidate none of its results.
  fileprivate func withAdjustableValues(of other: RunSettings) -> RunSettings {
    var adjusted = self
    adjusted.budget = other.budget
    adjusted.method.maxTeacherRequests = other.method.maxTeacherRequests
    for (role, endpoint) in other.endpoints {
      adjusted.endpoints[role]?.price = endpoint.price
    }
    guard let otherTask = other.task else { return adjusted }
    adjusted.task?.maxTeacherRequests = otherTask.maxTeacherRequests
    adjusted.task?.target = otherTask.target
    adjusted.task?.imageOptions.allowsBlankImages = otherTask.imageOptions.allowsBlankImages
    return adjusted
  }
}
