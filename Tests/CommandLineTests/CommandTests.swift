import ArgumentParser
import Foundation
import Testing

@testable import Comd
@testable import CommandLineTool
@testable import DeveloperTool

/// Every subcommand of a root command, with its path.
private func commands(
  below root: any ParsableCommand.Type, path: [String] = []
) -> [(path: [String], command: any ParsableCommand.Type)] {
  root.configuration.subcommands.flatMap { command in
    let path = path + [command._commandName]
    return [(path, command)] + commands(below: command, path: path)
  }
}

@Suite("A command")
struct CommandTests {
  @Test("has help with a summary and an example that names it", arguments: [false, true])
  func help(isDevelopment: Bool) {
    let root: any ParsableCommand.Type = isDevelopment ? ComdDev.self : RootCommand.self
    let all = commands(below: root)
    #expect(all.count > 20)
    for (path, command) in all {
      let help = root.helpMessage(for: command, columns: 100)
      let name = ([root._commandName] + path).joined(separator: " ")
      #expect(!command.configuration.abstract.isEmpty, "\(name)")
      #expect(help.contains("Example:"), "\(name)")
      // An example names the command by its last word or by its full path.
      #expect(help.contains("comd \(path.last ?? "")") || help.contains(name), "\(name)")
    }
  }

  @Test("has examples that a terminal of 80 columns does not wrap, so that they can be pasted")
  func examples() {
    for command in [RootCommand.self] + commands(below: RootCommand.self).map(\.command) {
      let printed = RootCommand.helpMessage(for: command, columns: 80).split(separator: "\n")
      let written = command.configuration.discussion.split(separator: "\n")
      let wrapped = written.filter { $0.hasPrefix("  ") && !printed.contains($0) }
      #expect(wrapped.isEmpty, "\(command._commandName)")
    }
  }

  @Test("in the manual exists under that name")
  func manual() {
    let names = (commands(below: RootCommand.self) + commands(below: ComdDev.self)).map {
      $0.path.joined(separator: " ")
    }
    let expected = [
      "init", "run", "coordinator", "worker", "status", "explain", "drain", "revoke", "pause",
      "resume", "backup", "report", "model info", "model convert",
      "model assemble", "generate", "parity logits", "parity gradients", "parity tokens",
      "parity image", "plan", "export",
      "data check", "eval", "bench train", "bench prefill", "bench decode",
      "bench answer", "bench vision", "bench judge", "bench allreduce", "bench dispatch",
      "simulate",
      "shapes build",
      "shapes sample",
    ]
    for name in expected { #expect(names.contains(name), "\(name)") }
  }

  @Test("estimates the memory of training for each number of workers")
  func plan() throws {
    let command = try ComdDev.parseAsRoot(["plan", "--parameters", "134515008", "--workers", "8"])
    let tables = try #require(command as? PlanTraining).tables()
    #expect(tables.contains("| 8 | 8 | 513 | 1539 | 257 | 192 | 2502 |"))
  }

  @Test("with invalid arguments exits with 2, help and version with 0")
  func exitCodes() async {
    #expect(await execute(["--help"]) == .done)
    #expect(await execute(["--version"]) == .done)
    #expect(await execute(["bench", "train", "--help"], root: ComdDev.self) == .done)
    #expect(await execute(["simulate", "--seeds", "2..1"], root: ComdDev.self) == .usage)
    for wrong in [
      ["statsu"], ["model", "inof"], ["bench"], ["run"], ["run", "--workers", "2"],
      ["init", "--workers", "0"],
      ["worker", "--access", "a", "--threads", "many"],
      ["report", "a", "--dir", "b"],
      ["report", "--no-such"], ["worker", "--access", "a", "--memory", "8 gigs"],
    ] {
      #expect(await execute(wrong) == .usage, "\(wrong)")
    }
  }

  @Test(
    "refuses a host to which no other machine can connect",
    arguments: ["0.0.0.0", "::", "*", "node0:7700", "tcp://node0", "me@node0", "[fd00::1]", ""])
  func unreachableHost(host: String) {
    #expect(throws: (any Error).self) { try Init.parse(["--host", host]) }
    #expect(throws: (any Error).self) { try Work.parse(["--access", "a", "--advertise", host]) }
  }

  @Test("takes a name or an address as a host", arguments: ["node-0.lan", "10.0.0.5", "fd00::1"])
  func reachableHost(host: String) throws {
    #expect(try Init.parse(["--host", host]).host == host)
    #expect(try Work.parse(["--access", "a", "--advertise", host]).advertise == host)
  }

  @Test("that fails exits with 1")
  func failures() async {
    #expect(await execute(["report", "--dir", "/not/there"]) == .failed)
    #expect(await execute(["status", "--dir", "/not/there"]) == .failed)
  }

  @Test("with invalid settings exits with 2")
  func settings() async throws {
    let file = FileManager.default.temporaryDirectory.appendingPathComponent(
      "comd-\(UUID().uuidString).yaml")
    defer { try? FileManager.default.removeItem(at: file) }
    try Data("run: x\nmodles: {}\n".utf8).write(to: file)
    #expect(await execute(["run", "--config", file.path, "--dir", file.path + "-run"]) == .usage)
    #expect(await execute(["data", "check", "--config", file.path]) == .usage)
  }

  @Test("that is mistyped gets the nearest one as a suggestion")
  func suggestion() {
    #expect(
      unknownCommand(in: ["statsu"], root: RootCommand.self)?.description.contains(
        "did you mean 'status'?") == true)
    #expect(
      unknownCommand(in: ["bench", "prefil", "--model", "m"], root: ComdDev.self)?.description
        .contains("did you mean 'prefill'?") == true)
    #expect(unknownCommand(in: ["eval", "scienceqa"], root: RootCommand.self) == nil)
    #expect(unknownCommand(in: ["--version"], root: RootCommand.self) == nil)
    #expect(unknownCommand(in: [], root: RootCommand.self) == nil)
  }
}
