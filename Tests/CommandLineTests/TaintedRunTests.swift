import ClusterFixtures
import ComdCoordinatorRuntime
import ComdMessages
import ComdStore
import Foundation
import TestSupport
import Testing

@testable import Comd
@testable import ComdSharedSteps

/// Finds a worker faulty just before the run in this folder has written its student.
private func taint(_ run: String, by worker: String) throws {
  try FileManager.default.removeItem(atPath: run + "/student")
  let store = try RunStore(folder: run)
  defer { store.close() }
  try store.commit([.distrusted(worker: worker)])
  try #require(try store.taintingWorkers() == [worker])
}

/// Starts the commands that an error lists, as a user who pastes them into a shell.
private func follow(_ error: String, in folder: String) throws -> ComdProcess {
  let parts = error.components(separatedBy: "remaining results, run:\n")
  try #require(parts.count == 2, "\(error)")
  let commands = parts[1].split(separator: "\n").map { $0.trimmingPrefix("  ") }
  let script = commands.dropLast() + ["exec " + (commands.last ?? "")]
  return try ComdProcess(
    [], in: folder, setUp: "PATH=${0%/*}:$PATH; " + script.joined(separator: " && "))
}

@Suite("A run that has used a faulty worker's results", .timeLimit(.minutes(20)))
struct TaintedRunTests {
  @Test(
    "names the worker, and prints a command that trains the same student in a new folder",
    arguments: ["run", "run --config", "label"])
  func local(command: String) async throws {
    let trial = try await TaskTrial(images: 60)
    let run = trial.folder.path("it's first")
    let flags = [
      "--teacher", TaskTrial.models + "/teacher", "--images", trial.images, "--student",
      TaskTrial.models + "/teacher:48:2", "--prompt", "is there a circle ?", "--choices", "yes,no",
    ]
    var arguments = command.split(separator: " ").map(String.init)
    arguments += command == "run --config" ? [try trial.config()] : flags
    if command == "label" { arguments += ["--out", trial.folder.path("labels.jsonl")] }
    arguments += ["--dir=" + run, "--workers", "1"]
    try await trial.comd(more: arguments)
    let student = try Student(of: run)
    try taint(run, by: try #require(RunReport(runFolder: run).workers?.first).name)

    let error = try await trial.comd(more: arguments, status: 1).log
    #expect(error.contains("is faulty") && error.contains("Test the memory of this machine"))
    let clean = try follow(error, in: trial.folder.path)
    let (status, log) = (await clean.end().status, await clean.said())
    #expect(status == 0, "\(log.suffix(10))")
    #expect(try Student(of: run + "-clean") == student)
  }

  @Test("on a cluster also has the worker's key revoked")
  func cluster() async throws {
    let trial = try Trial(instructions: 8)
    defer { trial.cluster.remove() }
    let keys = try await trial.makeKeys()
    let first = try trial.coordinator()
    let faulty = try trial.worker("w1", keys: keys)
    #expect(await first.end().status == 0)
    _ = await faulty.end()
    let student = try Student(of: trial.run)
    try taint(trial.run, by: "w1")

    let resumed = try trial.start(
      "coordinator", "--config", trial.cluster.config, "--dir", trial.run)
    #expect(await resumed.end().status == 1)
    let clean = try follow(await resumed.said().joined(separator: "\n"), in: trial.folder)
    let sound = try trial.worker("w2", keys: keys)
    #expect(await clean.end().status == 0)
    _ = await sound.end()
    #expect(try KeyRing(reading: keys).revoked == ["w1"])
    #expect(try Student(of: trial.run + "-clean") == student)
  }
}
