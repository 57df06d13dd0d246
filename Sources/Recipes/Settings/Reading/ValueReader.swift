import ComdPlatform
import Foundation

/// Where a value was given.
package struct ValueOrigin: Hashable, Sendable {
  /// The config file; nil for a flag or an option of a library.
  var file: String?
  /// The folder at which its relative paths start.
  var folder: String

  static func file(_ path: String) -> Self {
    Self(file: path, folder: URL(filePath: absolutePath(path)).deletingLastPathComponent().path)
  }

  static var caller: Self { Self(folder: FileManager.default.currentDirectoryPath) }
}

/// Collects problems while settings are read, so that all of them are reported at once.
final class ProblemLog {
  /// Nobody reads more, and finding a similar name for each of thousands takes seconds.
  static let problemsMax = 100

  var problems: [SettingsProblem] = []

  var isFull: Bool { problems.count >= Self.problemsMax }
}

/// A written value with its key and its origin. A `ValueType` reads it, and reports to it.
struct ValueReader {
  var written: WrittenValue
  /// Like `finetune.learning_rate` or `evaluate[0].name`.
  var key: String
  var origin: ValueOrigin
  var inputs = RunSettings.Inputs.unchecked
  let log: ProblemLog

  static let mappingAllowed = "a mapping of keys to values"

  func note(_ kind: @autoclosure () -> SettingsProblem.Kind) {
    if log.isFull { return }
    log.problems.append(
      SettingsProblem(file: origin.file, line: written.line, key: key, kind: kind()))
  }

  /// Reports that the value is invalid.
  ///
  /// - Parameter shown: replaces a value that may contain a secret.
  func refuse(allowed: String, shownAs shown: String? = nil) {
    note(.badValue(given: shown ?? shortText, allowed: allowed))
  }

  /// Reports that the key, whose last part is `name`, is unknown.
  func refuseKey(named name: String, allowed: [String], suggesting guess: String?) {
    var reader = self
    // Without a space after the colon, the value, perhaps a secret, is part of the key.
    if let colon = name.firstIndex(of: ":") {
      reader.key = String(key.dropLast(name.count) + name[...colon]) + "…"
    }
    reader.note(.unknownKey(nearest: guess, allowed: allowed))
  }

  /// The readers of a list's items; nil if the value is not a list.
  var items: [ValueReader]? {
    written.items?.enumerated().map { index, item in part(item, key: "\(key)[\(index)]") }
  }

  /// The readers of a mapping's values; nil if the value is not a mapping.
  var fields: [(name: String, reader: ValueReader)]? {
    written.fields?.map { field in
      (field.name, part(field.value, key: key.isEmpty ? field.name : "\(key).\(field.name)"))
    }
  }

  /// The readers of a mapping with known keys, by name. Reports other keys and missing ones.
  /// A key whose value is null is left out.
  func fields(required: [String], optional: [String] = []) -> [String: ValueReader] {
    guard let fields else {
      refuse(allowed: Self.mappingAllowed)
      return [:]
    }
    let allowed = required + optional
    for (name, reader) in fields where !allowed.contains(name) && !log.isFull {
      reader.refuseKey(named: name, allowed: allowed, suggesting: nearest(to: name, among: allowed))
    }
    let byName = Dictionary(fields.map { ($0.name, $0.reader) }, uniquingKeysWith: { $1 })
      .filter { !$0.value.written.isNull }
    for name in required where byName[name] == nil {
      part(written, key: "\(key).\(name)").note(.missing(allowed: "a value"))
    }
    return byName
  }

  func resolved(_ path: String) -> String { absolutePath(path, from: origin.folder) }

  /// Reports a path that does not exist, if inputs must.
  func requireFile(_ path: String) {
    guard inputs == .mustExist, !FileManager.default.fileExists(atPath: resolved(path)) else {
      return
    }
    note(.notFound(path: origin.file == nil ? path : resolved(path)))
  }

  /// The value for a message: short, and without secrets.
  var shortText: String {
    switch written.content {
    case .list: return "a list"
    case .mapping: return "a mapping"
    case .plain(let text), .quoted(let text):
      let shown = RedactedCommand(String(text.prefix(4_096))).description
      return shown.count > 60 ? shown.prefix(60) + "…" : shown
    }
  }

  private func part(_ value: WrittenValue, key: String) -> ValueReader {
    ValueReader(written: value, key: key, origin: origin, inputs: inputs, log: log)
  }
}
