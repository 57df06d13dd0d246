import ComdBackends
import ComdMessages
import ComdPlatform
import Foundation
import TestSupport
import Testing

/// The children are shell scripts, so these tests need no Python.
@Suite("A child of the PyTorch engine", .serialized)
struct TorchChildTests {
  private static let reply = #"echo '{"result": {"versions": {}, "device_count": 3}}'"#

  private final class Notices: Sendable {
    let texts = Mutex<[String]>([])
  }

  private let folder: TemporaryFolder
  private let notices = Notices()

  init() throws { folder = try TemporaryFolder() }

  /// The script runs in `folder`, after it has added its process ID to the file `started`.
  private func engine(running script: String, timeoutSeconds: Int = 300) throws -> TorchEngine {
    let path = try folder.write(
      "python", "#!/bin/sh\ncd '\(folder.path)'\necho $$ >>started\nread -r call\n\(script)\n")
    chmod(path, 0o700)
    let variables = [
      "PATH": "/usr/bin:/bin", "COMD_PYTHON": path, "COMD_DEVICE_TIMEOUT": "\(timeoutSeconds)",
    ]
    return try TorchEngine(on: .torchCPU, threads: 1, variables: variables) { [notices] text in
      notices.texts.withLock { $0.append(text) }
    }
  }

  private func startedProcesses() throws -> [Int32] {
    try String(contentsOfFile: folder.path("started"), encoding: .utf8)
      .split(separator: "\n").compactMap { Int32($0) }
  }

  @Test("that crashes is replaced, and the user learns why")
  func crash() throws {
    let engine = try engine(
      running: "if mkdir crashed; then echo 'CUDA error' >&2; exit 7; fi; \(Self.reply); read -r _")
    defer { engine.close() }
    #expect(try engine.environment().deviceCount == 3)
    let texts = notices.texts.withLock { $0 }
    #expect(texts.count == 1)
    #expect(texts.first?.contains("exited with code 7; last output: CUDA error") == true)
  }

  @Test(
    "that fails twice gives one error, and leaves no process",
    arguments: [
      ("exit 7", "has exited with code 7"),
      ("kill -KILL $$", "was killed, perhaps because the machine ran out of memory"),
      ("echo hello; read -r _", #"has written "hello" instead of its reply"#),
      (#"echo '{"error": {"kind": "exception", "message": "oops"}}'; read -r _"#, "`start`: oops"),
    ])
  func failure(script: String, message: String) throws {
    let engine = try engine(running: script)
    let error = #expect(throws: TorchError.self) { try engine.environment() }
    #expect(error?.kind == .child)
    #expect(error?.description.contains(message) == true)
    let processes = try startedProcesses()
    #expect(processes.count == 2)
    #expect(processes.allSatisfy { kill($0, 0) != 0 })
  }

  @Test("has a long warning passed on whole, because its remedy comes last")
  func longWarning() throws {
    let warning = String(repeating: "x", count: 900) + " Install another build."
    let engine = try engine(
      running: #"echo '{"notices": ["\#(warning)"]}'; \#(Self.reply); read -r _"#)
    defer { engine.close() }
    _ = try engine.environment()
    #expect(notices.texts.withLock { $0 } == [warning])
  }

  @Test("is not started again if its packages are missing")
  func missingPackage() throws {
    let engine = try engine(running: "echo 'No module named comd' >&2; exit 1")
    let error = #expect(throws: TorchError.self) { try engine.environment() }
    #expect(error?.kind == .setup)
    #expect(error?.description.contains("pip install 'comd[torch]'") == true)
    #expect(try startedProcesses().count == 1)
  }

  @Test("that hangs is ended, and so is the one that replaces it")
  func hang() throws {
    let loaded = #"echo '{"result": {"parameters": []}}'"#
    let engine = try engine(
      running: "\(Self.reply); read -r _; \(loaded); exec sleep 3600", timeoutSeconds: 1)
    let trainer = try TorchTrainer(
      folder: fixture("Transformer/smolvlm"), Self.arguments, on: engine)
    let error = #expect(throws: TorchError.self) { try trainer.save(adapter: folder.path) }
    #expect(error?.description.contains("no progress in `save` for 1 s") == true)
    let processes = try startedProcesses()
    #expect(processes.count == 2)
    #expect(processes.allSatisfy { kill($0, 0) != 0 })
  }

  private static var arguments: TrainingArguments {
    var arguments = TrainingArguments(
      batch: 1, learningRate: 1e-3, epochs: 1, trained: .projectorAndLanguage, virtualRanks: 1,
      seed: 0)
    arguments.adapters = LoRAConfig()
    return arguments
  }
}
