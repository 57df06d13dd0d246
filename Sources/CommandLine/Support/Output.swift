import Comd
import ComdSharedSteps
import Foundation
package import Logging

/// Writes one or more lines of human-readable results to standard output.
package func printFact(_ text: String) { printExactly(text.printable) }

/// Writes a model's answer to standard output: verbatim, or sanitized if that is a terminal.
func printAnswer(_ text: String) {
  let isShown = isatty(FileHandle.standardOutput.fileDescriptor) == 1
  printExactly(isShown ? text.printable : text)
}

/// Only for text that is known to contain no untrusted terminal control sequences.
func printExactly(_ text: String) {
  liveLine.clear()
  // Ignore errors: there may be no reader any more (a closed pipe).
  try? FileHandle.standardOutput.write(contentsOf: Data((text + "\n").utf8))
}

/// Writes a line about the command's progress to standard error.
///
/// - Parameter level: a line that starts with `comd: ` says whether it is a warning or an error.
package func log(_ line: String, _ level: Logger.Level = .info) {
  liveLine.write(logLine(line, level))
}

/// Writes one JSON object on one line to standard output.
package func printJSON(_ value: some Encodable) throws { printFact(try jsonLine(value)) }

/// A JSON object on one line, its keys in snake case and sorted.
func jsonLine(_ value: some Encodable) throws -> String {
  let encoder = JSONEncoder()
  encoder.keyEncodingStrategy = .convertToSnakeCase
  encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
  return String(decoding: try encoder.encode(value), as: UTF8.self).escapedJSON
}
