import Foundation
import ComdLocations
import Yams

extension RunSettings {
  /// Whether the files and folders that the settings name must exist.
  public enum Inputs: Hashable, Sendable { case mustExist, unchecked }

  /// The number of instructions per image that the teacher has to generate; nil if the
  /// instructions file exists.
  public var instructionsToGenerate: Int? {
    FileManager.default.fileExists(atPath: data.instructions) ? nil : reading.instructionsPerImage
  }

  /// Loads and validates a config file; relative paths are resolved against the file's folder.
  ///
  /// - Throws: all problems at once, each with its line, its key and the allowed values.
  public static func load(
    file: String, inputs: Inputs = .unchecked
  ) throws(SettingsError) -> RunSettings {
    try parse(readConfig(file), file: file, inputs: inputs)
  }

  /// Parses and validates the text of a config file. `file` appears in error messages, and relative
  /// paths are resolved against its folder.
  public static func parse(
    _ text: String, file: String, inputs: Inputs = .unchecked
  ) throws(SettingsError) -> RunSettings {
    let log = ProblemLog(file: file)
    let folder = URL(fileURLWithPath: absolutePath(file)).deletingLastPathComponent().path
    guard let root = compose(text, log: log) else { throw SettingsError(problems: log.problems) }
    let places = PathResolver(folder: folder, inputs: inputs)
    let settings = readRunSettings(root, places)
    root.close()
    guard let settings, log.problems.isEmpty else { throw SettingsError(problems: log.problems) }
    return settings
  }
}

/// The maximum size of a config file.
private let fileBytesMax = 1 << 20

func readConfig(_ file: String) throws(SettingsError) -> String {
  func failure(_ kind: SettingsProblem.Kind) -> SettingsError {
    SettingsError(problems: [SettingsProblem(file: file, line: 0, key: "", kind: kind)])
  }
  guard isFile(file) || !FileManager.default.fileExists(atPath: file) else {
    throw failure(.unreadable("a file is expected"))
  }
  guard let handle = try? FileHandle(forReadingFrom: URL(fileURLWithPath: file)),
    let data = try? handle.read(upToCount: fileBytesMax + 1) ?? Data()
  else { throw failure(.notFound(path: file)) }
  guard data.count <= fileBytesMax, let text = String(data: data, encoding: .utf8) else {
    throw failure(.syntax("expected UTF-8 text of at most \(fileBytesMax) bytes"))
  }
  return text
}

/// Whether the values and their bytes fit in `left`. YAML aliases can double them with each line.
private func fits(_ node: Node, in left: inout Int) -> Bool {
  left -= 1 + (node.scalar?.string.utf8.count ?? 0)
  let children =
    node.mapping?.flatMap { [$0.key, $0.value] } ?? node.sequence.map(Array.init) ?? []
  return left >= 0 && children.allSatisfy { fits($0, in: &left) }
}

/// The file's top-level mapping; logs the reason and returns nil if there is none.
func compose(_ text: String, log: ProblemLog) -> Section? {
  do {
    let node = try Yams.compose(yaml: text)
    var left = fileBytesMax
    if let node, !fits(node, in: &left) {
      log.note(.syntax("its aliases expand to more than \(fileBytesMax) bytes"), line: 0, key: "")
      return nil
    }
    if let mapping = node?.mapping { return Section(mapping, path: "", line: 1, log: log) }
    let given = node?.shortText ?? "nothing"
    log.note(.badValue(given: given, allowed: "a mapping of keys to values"), line: 1, key: "")
  } catch let error as YamlError {
    log.note(error)
  } catch {
    log.note(.syntax("\(error)"), line: 0, key: "")
  }
  return nil
}

extension ProblemLog {
  fileprivate func note(_ error: YamlError) {
    switch error {
    case .scanner(_, let problem, let mark, _), .parser(_, let problem, let mark, _),
      .composer(_, let problem, let mark, _):
      note(.syntax(problem), line: mark.line, key: "")
    case .duplicatedKeysInMapping(let duplicates, let context):
      for key in Set(duplicates).sorted() {
        note(.duplicateKey, line: context.mark.line, key: key)
      }
    // The error's own description quotes the line, which may contain a secret.
    case .reader(let problem, let offset, _, let yaml):
      let before = yaml.prefix(max(offset ?? 0, 0))
      note(.syntax(problem), line: before.count(where: \.isNewline) + 1, key: "")
    case .no, .memory, .writer, .emitter, .representer, .dataCouldNotBeDecoded:
      note(.syntax("\(error)"), line: 0, key: "")
    }
  }
}

/// Resolves relative paths and, with `mustExist`, reports those that do not exist.
struct PathResolver {
  let folder: String
  let inputs: RunSettings.Inputs

  /// The absolute path that a key names; nil when the key is absent or its value invalid.
  func path(_ section: Section, _ key: String, required: Bool = false) -> String? {
    let written = required ? section.required(key, .text) : section.value(key, .text)
    return written.map { checked($0, section, key) }
  }

  /// The absolute paths in the list under a key; empty when the key is absent or its value invalid.
  func paths(_ section: Section, _ key: String) -> [String] {
    section.texts(key).map { checked($0, section, key) }
  }

  func resolved(_ written: String) -> String { absolutePath(written, from: folder) }

  private func checked(_ written: String, _ section: Section, _ key: String) -> String {
    let path = resolved(written)
    if written.prefixMatch(of: /https?:\/\//) != nil {
      let given = RedactedURL(written).description
      section.note(.badValue(given: given, allowed: "a path"), key)
    } else if inputs == .mustExist, !FileManager.default.fileExists(atPath: path) {
      section.note(.notFound(path: path), key)
    }
    return path
  }
}
