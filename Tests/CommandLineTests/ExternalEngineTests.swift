import ClusterFixtures
import ComdCoordinatorRuntime
import ComdStore
import Foundation
import TestSupport
import Testing

@testable import Comd
@testable import ComdSharedSteps
@testable import CommandLineTool

/// A run that uses `comd serve` for inference, and a script that copies the model for fine-tuning.
private func cluster(serving: String) throws -> TinyCluster {
  let trainer = """
    cp "$COMD_DATA" {out}/../../../../../../../samples.jsonl; echo 50%; \
    cat {out}/../images/* > {out}/../../../../../../../images.bin; \
    cp {model}/*.safetensors {out}; test -f {model}/config.json && test -n {data}
    """
  let cluster = try TinyCluster(
    extra: """
      engine:
        serve: '\(serving)'
        train: '\(trainer)'
      """)
  // This teacher's verdicts are rarely parsable. Its answers are not truncated, which matters
  // because external trainers receive only complete answers.
  let teacher = repository.appending(path: "Models/shapes/teacher").path
  let settings = try String(contentsOfFile: cluster.config, encoding: .utf8)
    .replacing("scores: expected", with: "scores: agreement")
    .replacing("teacher: { path: teacher", with: "teacher: { path: \(teacher)")
    .replacing("answer: 6", with: "answer: 96")
  try Data(settings.utf8).write(to: URL(filePath: cluster.config))
  return cluster
}

@Suite("A run with an external engine and trainer", .timeLimit(.minutes(20)))
struct ExternalEngineTests {
  @Test("completes every phase, and leaves no process behind")
  func wholeRun() async throws {
    let program = try #require(program).path
    let cluster = try cluster(
      serving: #""\#(program)" serve {model} --port {port} --served-model-name {model}"#
        + " --chat-template plain")
    defer { cluster.remove() }
    // Not all decoders read a PNG without its last chunk.
    let image = try Data(contentsOf: URL(filePath: cluster.image))
    try image.dropLast(12).write(to: URL(filePath: cluster.image))
    let run = cluster.folder + "/run"
    let process = try ComdProcess(
      ["run", "--config", cluster.config, "--dir", run, "--workers", "1"], in: cluster.folder)
    let said = await process.said()
    #expect(await process.end().status == 0, "\(said.suffix(20).joined(separator: "\n"))")
    let report = try RunReport(runFolder: run)
    #expect(report.iterations.count == 1)
    #expect(report.jobs?.lost == 0)
    #expect(report.jobs?.quarantined == 0)

    // The trainer's input: one conversation about an image per instruction, in TRL's format.
    let samples = try String(contentsOfFile: cluster.folder + "/samples.jsonl", encoding: .utf8)
      .split(separator: "\n")
    let skipped = report.skipped?.reduce(0) { $0 + $1.count } ?? 0
    #expect(samples.count == 12 - skipped && skipped < 3)
    let first = try #require(samples.first)
    #expect(first.contains(#"{"type":"image"}"#))
    #expect(first.contains(#"],"role":"user"},{"content":[{"text":""#))
    #expect(first.hasSuffix(#"],"role":"assistant"}]}"#), "\(first)")
    let images = try Data(contentsOf: URL(filePath: cluster.folder + "/images.bin"))
    #expect(images.range(of: image) != nil, "the trainer gets a PNG of the decoded pixels")
    #expect(try processes(naming: cluster.folder).isEmpty)
  }

  @Test("aborts when the trainer fails, and reports its last output")
  func failedTrainer() async throws {
    let program = try #require(program).path
    let cluster = try cluster(
      serving: #""\#(program)" serve {model} --port {port} --served-model-name {model}"#
        + " --chat-template plain")
    defer { cluster.remove() }
    let settings = try String(contentsOfFile: cluster.config, encoding: .utf8)
      .replacing("echo 50%;", with: "echo CUDA out of memory; exit 9;")
    try Data(settings.utf8).write(to: URL(filePath: cluster.config))
    let process = try ComdProcess(
      ["run", "--config", cluster.config, "--dir", cluster.folder + "/run", "--workers", "1"],
      in: cluster.folder)
    #expect(await process.said().contains { $0.contains("with code 9") && $0.contains("CUDA out") })
    #expect(await process.end().status == 1)
  }

  /// The command lines that contain this text, except this process's own.
  private func processes(naming text: String) throws -> [String] {
    try FileManager.default.contentsOfDirectory(atPath: "/proc").compactMap { name in
      guard Int(name) != nil, Int32(name) != getpid(),
        let line = FileManager.default.contents(atPath: "/proc/\(name)/cmdline")
      else { return nil }
      let command = String(decoding: line, as: UTF8.self)
      return command.contains(text) ? command : nil
    }
  }
}
