import Comd
import ComdPlatform
import ComdSharedSteps
import Foundation
package import Logging

/// The level that `COMD_LOG` names.
let chosenLogLevel = ProcessInfo.processInfo.environment["COMD_LOG"]
  .flatMap { Logger.Level(rawValue: $0) }

/// Logs the events of a service to standard error, one per line.
///
/// - Parameter isVerbose: if false, standard error gets only what is at `notice` or above, without
///   times and incarnations. The file gets everything.
func makeLogger(_ label: String, file: LogFile? = nil, isVerbose: Bool = true) -> Logger {
  let handler = EventLog { event in
    let facts = (event.metadata ?? [:]).mapValues(\.description)
    let message = event.message.description
    let pairs = facts.sorted { $0.key < $1.key }.map { " \($0.key)=\($0.value)" }.joined()
    file?.append(message + pairs, event.level)
    if !isVerbose {
      if event.level < .notice { return }
      let plain = message.replacing(/#[0-9a-f]{12,16}\b/, with: "")
      return log("comd: \(plain)".printableLine, event.level)
    }
    if logsJSON {
      let object = LogObject(
        level: event.level.rawValue, label: label, message: message, metadata: facts)
      return liveLine.write(object.line)
    }
    let time = Date.now.formatted(.iso8601.time(includingFractionalSeconds: true))
    // Text from a worker must not be able to forge log lines.
    liveLine.write("\(time) \(event.level) \(message)\(pairs)".printableLine)
  }
  var logger = Logger(label: label) { _ in handler }
  logger.logLevel = chosenLogLevel ?? .info
  return logger
}

/// `coordinator.log` in a run's folder. Write errors are ignored.
///
/// Workers can cause any number of lines, so a log of `bytesMax` replaces `coordinator.log.1`.
final class LogFile: Sendable {
  private let state = Mutex<(runFolder: String?, file: FileHandle?)>((nil, nil))
  private let bytesMax: UInt64

  init(bytesMax: UInt64 = 64 << 20) { self.bytesMax = bytesMax }

  /// The file is created once the folder is a run's: until then, it may be refused.
  func begin(in runFolder: String) { state.withLock { $0.runFolder = runFolder } }

  func append(_ message: String, _ level: Logger.Level) {
    let line = "\(Date.now.formatted(.iso8601)) \(level) \(message)".printableLine + "\n"
    state.withLock { state in
      guard let folder = state.runFolder else { return }
      let path = folder + "/coordinator.log"
      if let bytes = try? state.file?.offset(), bytes >= bytesMax {
        _ = rename(path, path + ".1")
        state.file = nil
      }
      if state.file == nil, FileManager.default.fileExists(atPath: folder + "/run.sqlite") {
        state.file = try? openToAppend(path, mode: 0o600)
      }
      try? state.file?.write(contentsOf: Data(line.utf8))
    }
  }
}

/// A logger for a service that is being benchmarked: warnings and errors only.
package func makeQuietLogger(_ label: String) -> Logger {
  var logger = makeLogger(label)
  logger.logLevel = .warning
  return logger
}

/// Whether `COMD_LOG_FORMAT` selects JSON logs on standard error, one object per line.
let logsJSON = ProcessInfo.processInfo.environment["COMD_LOG_FORMAT"] == "json"

/// A line of a machine-readable log.
struct LogObject: Codable {
  /// The time in UTC, in the format of ISO 8601.
  var time = Date.now.formatted(Date.ISO8601FormatStyle(includingFractionalSeconds: true))
  var level: String
  /// The source: `coordinator`, `worker`, or `comd` for the command itself.
  var label: String
  var message: String
  var metadata: [String: String] = [:]

  var line: String { (try? jsonLine(self)) ?? message }
}

/// Formats a command's own message for standard error.
func logLine(_ text: String, _ level: Logger.Level = .info) -> String {
  let message = String(text.trimmingPrefix("comd: "))
  if logsJSON { return LogObject(level: level.rawValue, label: "comd", message: message).line }
  guard text.hasPrefix("comd: ") else { return text }
  let severity = level >= .warning ? "\(level): " : ""
  // Text from a server or a file must not be able to forge log lines.
  return "comd: " + severity + message.replacing("\n", with: "\n  ")
}
