public import ComdOpenEndedRules
import ComdSharedRules
import Foundation

extension RunSettings {
  /// The built-in prompts, except those for which the folder `prompts` has a replacement. A task
  /// has no system prompt.
  ///
  /// - Throws: a problem for each file that is not named after a prompt, cannot be read, or lacks
  ///   something that its role needs.
  public func loadPrompts() throws(SettingsError) -> PromptSet {
    var set = try ComdSettings.loadPrompts(folder: prompts, preset: method.preset)
    if task != nil { set.system = "" }
    return set
  }

  /// Whether the user has a prompt for one new instruction, but none for a list of them.
  var hasOnlySingleAugmentorPrompt: Bool {
    guard let prompts else { return false }
    return isFile(prompts + "/" + PromptRole.augmentor.fileName)
      && !isFile(prompts + "/" + PromptRole.augmentorList.fileName)
  }

  /// Whether the user has a prompt for new instructions, but none that also asks for their answers.
  var hasAugmentorPromptWithoutAnswers: Bool {
    guard let prompts else { return false }
    func has(_ role: PromptRole) -> Bool { isFile(prompts + "/" + role.fileName) }
    return (has(.augmentor) || has(.augmentorList)) && !has(.pairList)
  }
}

/// The maximum size of a prompt file.
private let promptBytesMax = 64 << 10

func loadPrompts(folder: String?, preset: MethodPreset = .standard) throws(SettingsError)
  -> PromptSet
{
  var texts: [PromptRole: String] = [:]
  var problems: [SettingsProblem] = []
  if let folder {
    for name in textFiles(in: folder) {
      let file = URL(fileURLWithPath: folder).appendingPathComponent(name)
      let kind: SettingsProblem.Kind
      if let role = PromptRole.allCases.first(where: { $0.fileName == name }) {
        if let text = promptText(file) {
          texts[role] = text
          continue
        }
        kind = .unreadable("expected UTF-8 text of at most \(promptBytesMax) bytes")
      } else {
        let allowed = PromptRole.allCases.map(\.fileName)
        kind = .unknownPrompt(nearest: nearest(to: name, among: allowed), allowed: allowed)
      }
      problems.append(SettingsProblem(file: file.path, kind: kind))
    }
  }
  do throws(PromptError) {
    let prompts = try PromptSet(replacing: texts, preset: preset)
    if problems.isEmpty { return prompts }
  } catch {
    problems.append(
      SettingsProblem(
        file: folder.map { "\($0)/\(error.role.fileName)" }, kind: .prompt(error)))
  }
  throw SettingsError(problems: problems)
}

/// The sorted names of the folder's `.txt` files; other files, like a README, are ignored.
private func textFiles(in folder: String) -> [String] {
  let names = (try? FileManager.default.contentsOfDirectory(atPath: folder)) ?? []
  return names.filter { $0.hasSuffix(".txt") }.sorted()
}

private func promptText(_ file: URL) -> String? {
  guard isFile(file.path), let handle = try? FileHandle(forReadingFrom: file),
    let data = try? handle.read(upToCount: promptBytesMax + 1) ?? Data(),
    data.count <= promptBytesMax
  else { return nil }
  return String(data: data, encoding: .utf8)
}

/// Whether the path is a regular file, following links. Opening a pipe instead would block until
/// another process writes to it.
func isFile(_ path: String) -> Bool {
  var status = stat()
  return stat(path, &status) == 0 && status.st_mode & S_IFMT == S_IFREG
}
