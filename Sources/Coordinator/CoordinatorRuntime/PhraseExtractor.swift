import Executors
import Distillation
import Foundation
import Locations
import Settings

/// Why the configured noun-phrase process cannot be used.
struct PhraseExtractorError: Error, CustomStringConvertible {
  var command: String
  var what: String
  var description: String {
    "noun_phrases: `\(command)`: \(what); it must answer each line (a caption) with one line, "
      + "a JSON array of its noun phrases"
  }
}

/// Extracts noun phrases from captions, with the built-in chunker or an external tool like spaCy.
final class PhraseExtractor {
  private struct Running {
    var command: String
    var process: ChildProcess
    var input: FileHandle
    var output: FileHandle
  }
  private let running: Running?
  private var unread = Data()

  /// - Parameter keys: environment variables that are hidden from the process.
  init(_ source: NounPhraseSource, keys: Set<String> = []) throws {
    guard case .spacy(let command) = source else {
      running = nil
      return
    }
    let (input, output) = (Pipe(), Pipe())
    let process = try ChildProcess(
      program: "/bin/sh", ["-c", command],
      environment: childEnvironment(running: [command], keys: keys),
      input: input, output: output)
    running = Running(
      command: RedactedCommand(command).description, process: process,
      input: input.fileHandleForWriting,
      output: output.fileHandleForReading)
  }

  /// The noun phrases of each caption, lower-cased and trimmed as the chunker's are.
  func phrases(of captions: [String]) throws -> [[String]] {
    guard let running else { return captions.map { nounPhrases(in: $0) } }
    let lines = captions.map { caption in
      String(caption.map { $0.isNewline ? " " : $0 }) + "\n"
    }.joined()
    // Write from another thread: the process may answer before it has read everything. Block
    // SIGPIPE there: if the process has exited, the signal would end the whole program.
    let input = running.input
    Thread.detachNewThread {
      var brokenPipe = sigset_t()
      sigemptyset(&brokenPipe)
      sigaddset(&brokenPipe, SIGPIPE)
      pthread_sigmask(SIG_BLOCK, &brokenPipe, nil)
      try? input.write(contentsOf: Data(lines.utf8))
    }
    return try captions.map { _ in
      let line = try readLine(running)
      guard let phrases = try? JSONDecoder().decode([String].self, from: line) else {
        throw PhraseExtractorError(
          command: running.command,
          what: "invalid output: \(String(decoding: line.prefix(80), as: UTF8.self))")
      }
      return phrases.map { folded($0).trimmingCharacters(in: .whitespaces) }
        .filter { !$0.isEmpty }
    }
  }

  /// Closes the process's input and waits until it exits.
  func finish() throws {
    guard let running else { return }
    try? running.input.close()
    let status = running.process.waitBlocking().status
    if status != 0 {
      throw PhraseExtractorError(command: running.command, what: "it exited with status \(status)")
    }
  }

  private func readLine(_ running: Running) throws -> Data {
    while true {
      if let end = unread.firstIndex(of: UInt8(ascii: "\n")) {
        let line = unread[unread.startIndex..<end]
        unread = unread[unread.index(after: end)...]
        return Data(line)
      }
      let more = running.output.availableData
      if more.isEmpty {
        throw PhraseExtractorError(command: running.command, what: "it exited early")
      }
      unread.append(more)
    }
  }
}
