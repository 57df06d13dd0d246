import ComdMessages
import ComdPlatform
import ComdSettings
import ComdSharedSteps
import ComdStore
import ComdTaskRules
import Foundation

// Every run saves its options as `cluster.yaml` in its folder. With that file, a cluster can resume
// the run, and another run can start from the same settings.

extension RunOptions {
  /// The fact with the text that comd wrote, which shows whether the user has edited the file.
  static let configTextFact = "options_config"
  private static let listedChangesMax = 3

  /// Saves the resolved options in the run's folder, with the defaults that were chosen.
  ///
  /// The file is not replaced if the user has edited it, or if the run has started with other
  /// settings. If the options have a config file of their own, the run's pins then decide whether
  /// it resumes.
  ///
  /// - Throws: `invalidInput` if the file cannot be replaced, and the options have no other.
  func save(_ resolved: ResolvedSettings, in folder: String, _ reporter: Reporter) throws {
    let path = folder + "/cluster.yaml"
    let text = resolved.savedText
    let kept = try Self.keptDefaults(in: folder)
    let chosen = kept?.adding(resolved.chosenDefaults) ?? resolved.chosenDefaults
    let oldText = try? String(contentsOfFile: path, encoding: .utf8)

    var writesFile = oldText != text
    if writesFile, FileManager.default.fileExists(atPath: path) {
      let writtenText = try (try? RunStore(reading: folder))?.fact(Self.configTextFact)
      let isEdited = oldText == nil || oldText != writtenText
      // Options may change freely until the run starts, so that the user can act on a preview.
      if isEdited, given.file != nil {
        writesFile = false
      } else if isEdited || kept != nil {
        let saved = try GivenSettings(file: path).resolve(
          inputs: .unchecked, environment: blindEnvironment(in: folder),
          keeping: chosen
        ).settings
        var conflicts = resolved.settings.changes(since: saved)
        if !isEdited { conflicts = try Self.pinned(conflicts, in: folder) }
        if !conflicts.isEmpty, given.file == nil {
          throw refusal(of: resolved.settings, after: saved, conflicts, in: folder)
        }
        writesFile = !isEdited && conflicts.isEmpty
      }
    }
    if kept == nil { try resolved.settings.requireUsableInputs(reporter) }

    let store = try RunStore(folder: folder)
    defer { store.close() }
    try store.setValue(Self.chosenDefaultsFact, chosen)
    guard writesFile else { return }
    try store.setFact(Self.configTextFact, text)
    try write(Data(text.utf8), toFile: path)
    if given.hasOverrides, defaults.announcesSaving {
      reporter.info("saved these options as \(path)")
    }
  }

  /// The changes that would invalidate results of the run that has started in the folder.
  private static func pinned(_ changes: [RunSettings.Change], in folder: String) throws
    -> [RunSettings.Change]
  {
    let unused = try RunStore(reading: folder).unusedSections()
    return changes.filter { change in
      change.isPinned && !unused.contains(String(change.key.prefix { $0 != "." }))
    }
  }

  /// Names the first differences by their keys in the saved file, and says how to go on.
  private func refusal(
    of requested: RunSettings, after saved: RunSettings, _ changes: [RunSettings.Change],
    in folder: String
  ) -> ComdError {
    // This is what happens when `--dir` is forgotten.
    if resolved(requested.data.images) != resolved(saved.data.images),
      requested.task?.definition.prompt != saved.task?.definition.prompt
    {
      return .invalidInput(
        "\(folder) already has a different run, on the images in \(saved.data.images). To start a "
          + "new run, name another folder with --dir")
    }
    let path = folder + "/cluster.yaml"
    let differences = changes.prefix(Self.listedChangesMax).map { change in
      "\(change.key) was \(change.old), and is now \(change.new)"
    }
    let resuming =
      defaults.resumesFromConfig
      ? "To resume the run, pass `--config \(shellWord(path)) --dir \(shellWord(folder))`"
      : "To resume it, pass its options"
    return .invalidInput(
      "\(path) has other settings than these options (\(differences.joined(separator: "; "))). "
        + "\(resuming). To start another run, which reuses the answers to identical requests, add "
        + "`--results-from \(shellWord(folder))` and another --dir")
  }
}
