import ComdMessages
import ComdPlatform
import ComdSettings
import ComdSharedRules
import Foundation
import Logging

/// Why `filters.command` cannot be used.
struct FilterCommandError: Error, CustomStringConvertible {
  var what: String
  var description: String {
    "filters.command: \(what). It must read JSON Lines from standard input and print one line such "
      + #"as {"id": 7, "keep": true} for each. Fix it and rerun the command to resume"#
  }
}

/// The user's filter: a process that reads answers and prints verdicts, both as JSON Lines.
struct FilterCommand {
  /// A line of input.
  private struct Answer: Encodable {
    var id: Int64
    var messages: [ChatRecord.Entry]
    var question: String
    var images: [String]
    var answer: String
    var truncated: Bool
    var logprobs: [Float]
    var reference: String?
  }

  /// A line of output.
  struct Verdict: Decodable {
    var id: Int64
    var keep: Bool
    var reason: String?
  }

  private static let lineBytesMax = 1 << 20

  let command: String
  let settings: RunSettings

  /// Runs the command once. It may print its verdicts in any order, and its errors appear in the
  /// coordinator's output.
  ///
  /// - Parameter path: the path of an image's file.
  /// - Returns: one verdict for each answer, in the same order.
  /// - Throws: `FilterCommandError` unless the command succeeds with exactly these verdicts;
  ///   `CancellationError`.
  func verdicts(on answers: [AnsweredInstruction], log: Logger, path: (Digest) -> String) throws
    -> [Verdict]
  {
    // From a file, the command can read at any pace, or not at all, without blocking this process.
    let input = FileManager.default.temporaryDirectory.path + "/comd-filter-" + UUID().uuidString
    defer { try? FileManager.default.removeItem(atPath: input) }
    try write(answers, to: input, path: path)
    let output = Pipe()
    let lifeline = Pipe()
    let environment = childEnvironment(running: [command], keys: settings.keyVariables).merging([
      "COMD_COMMAND":
        #"exec <"$COMD_FILE"; rm -f "$COMD_FILE"; cd "$COMD_FOLDER" && exec sh -c "$COMD_FILTER""#,
      "COMD_FILE": input, "COMD_FOLDER": settings.filters.commandFolder, "COMD_FILTER": command,
    ]) { $1 }
    let process = try ChildProcess(
      program: "/bin/sh", ["-c", ChildProcess.supervisor], environment: environment,
      input: lifeline, output: output)
    defer { try? lifeline.fileHandleForWriting.close() }
    let ids = Set(answers.map(\.instruction.id.number))
    var found: [Int64: Verdict] = [:]
    var logged = ContinuousClock.now
    try forEachLine(of: output.fileHandleForReading) {
      guard .now - logged >= .seconds(60) else { return }
      logged = .now
      log.notice(
        "filters.command: \(found.count) of \(answers.count) answers checked; still waiting")
    } _: { line in
      let place = "line \(found.count + 1) of its output"
      guard let verdict = try? JSONDecoder().decode(Verdict.self, from: line) else {
        throw FilterCommandError(
          what: "\(place) is invalid: \(String(decoding: line.prefix(80), as: UTF8.self))")
      }
      guard ids.contains(verdict.id), found.updateValue(verdict, forKey: verdict.id) == nil else {
        throw FilterCommandError(what: "\(place) has the unknown or repeated id \(verdict.id)")
      }
    }
    let exit = process.waitBlocking()
    guard exit.status == 0 else { throw FilterCommandError(what: "it ended with \(exit)") }
    guard found.count == answers.count else {
      throw FilterCommandError(what: "it printed \(found.count) lines for \(answers.count) answers")
    }
    return answers.compactMap { found[$0.instruction.id.number] }
  }

  private func write(
    _ answers: [AnsweredInstruction], to file: String, path: (Digest) -> String
  ) throws {
    _ = FileManager.default.createFile(
      atPath: file, contents: nil, attributes: [.posixPermissions: 0o600])
    let handle = try FileHandle(forWritingTo: URL(filePath: file))
    defer { try? handle.close() }
    let encoder = JSONEncoder()
    encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
    for item in answers {
      let instruction = item.instruction
      let answer = Answer(
        id: instruction.id.number,
        messages: instruction.messages.map { ChatRecord.Entry($0.mapImages(path)) },
        question: instruction.text, images: instruction.images.map(path),
        answer: trimmedAnswer(item.answer), truncated: item.isTruncated, logprobs: item.logprobs,
        reference: instruction.reference)
      try handle.write(contentsOf: encoder.encode(answer) + [UInt8(ascii: "\n")])
    }
  }

  /// Skips blank lines.
  ///
  /// - Parameter onWait: called at least ten times a second.
  private func forEachLine(of output: FileHandle, onWait: () -> Void, _ body: (Data) throws -> Void)
    throws
  {
    var unread = Data()
    var isAtEnd = false
    while !isAtEnd {
      try Task.checkCancellation()
      onWait()
      var readable = pollfd(fd: output.fileDescriptor, events: Int16(POLLIN), revents: 0)
      if poll(&readable, 1, 100) <= 0 { continue }
      let more = output.availableData
      isAtEnd = more.isEmpty
      var lines = (unread + more).split(
        separator: UInt8(ascii: "\n"), omittingEmptySubsequences: false)
      unread = isAtEnd ? Data() : Data(lines.removeLast())
      for line in lines where line.contains(where: { $0 > 0x20 }) { try body(Data(line)) }
      guard unread.count <= Self.lineBytesMax else {
        throw FilterCommandError(what: "a line of its output exceeds \(Self.lineBytesMax) bytes")
      }
    }
  }
}
