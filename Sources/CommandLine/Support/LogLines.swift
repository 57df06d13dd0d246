import Comd
import Foundation
package import Logging

/// Logs the events of a service to standard error, one per line; `COMD_LOG` sets the level.
func makeLogger(_ label: String) -> Logger {
  var logger = Logger(label: label) { LogLines(label: $0) }
  let level = ProcessInfo.processInfo.environment["COMD_LOG"]
  logger.logLevel = level.flatMap { Logger.Level(rawValue: $0) } ?? .info
  return logger
}

/// A logger for a service that is being benchmarked: warnings and errors only.
package func makeQuietLogger(_ label: String) -> Logger {
  var logger = Logger(label: label) { LogLines(label: $0) }
  logger.logLevel = .warning
  return logger
}

private struct LogLines: LogHandler {
  var label: String
  var logLevel = Logger.Level.info
  var metadata = Logger.Metadata()

  subscript(metadataKey key: String) -> Logger.Metadata.Value? {
    get { metadata[key] }
    set { metadata[key] = newValue }
  }

  func log(event: LogEvent) {
    let facts = metadata.merging(event.metadata ?? [:]) { $1 }.mapValues(\.description)
    let message = event.message.description
    if logsJSON {
      let object = LogObject(
        level: event.level.rawValue, label: label, message: message, metadata: facts)
      liveLine.write(object.line)
      return
    }
    let time = Date.now.formatted(.iso8601.time(includingFractionalSeconds: true))
    let pairs = facts.sorted { $0.key < $1.key }.map { " \($0.key)=\($0.value)" }.joined()
    // Text from a worker must not be able to forge log lines.
    liveLine.write("\(time) \(event.level) \(message)\(pairs)".printableLine)
  }
}

/// Whether `COMD_LOG_FORMAT` selects JSON logs on standard error, one object per line.
let logsJSON = ProcessInfo.processInfo.environment["COMD_LOG_FORMAT"] == "json"

/// A line of a machine-readable log.
struct LogObject: Codable {
  /// In ISO 8601, in UTC.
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
  // Text from a server or a file must not be able to forge log lines.
  if !logsJSON { return text.hasPrefix("comd: ") ? text.replacing("\n", with: "\n  ") : text }
  let message = String(text.trimmingPrefix("comd: "))
  return LogObject(level: level.rawValue, label: "comd", message: message).line
}
