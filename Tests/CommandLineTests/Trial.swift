import ClusterFixtures
import ComdCoordinatorRuntime
import ComdPlatform
import ComdStore
import ComdWire
import Foundation
import Testing

@testable import Comd
@testable import ComdSharedSteps
@testable import CommandLineTool

/// A run with injected faults, and the same run without faults as a baseline.
struct Trial: Sendable {
  let cluster: TinyCluster
  var folder: String { cluster.folder }
  var run: String { folder + "/run" }

  /// - Parameter instructions: enough that the run is still in progress when the fault is injected.
  init(instructions: Int, iterations: Int = 1, finetune: String = "") throws {
    cluster = try TinyCluster(
      instructions: instructions, iterations: iterations, finetune: finetune)
  }

  func start(
    _ words: String..., log: String = "info", reaction: Reaction? = nil
  ) throws -> ComdProcess {
    try ComdProcess(words, in: folder, log: log, reaction: reaction)
  }

  /// The coordinator and `workers` workers, with full coordinator logs.
  func wholeRun(workers: Int, reaction: Reaction? = nil) throws -> ComdProcess {
    try start(
      "run", "--config", cluster.config, "--dir", run, "--workers", "\(workers)", log: "trace",
      reaction: reaction)
  }

  /// The coordinator alone, with full logs; its workers are started by `worker`.
  func coordinator(_ reaction: Reaction? = nil) throws -> ComdProcess {
    try start(
      "coordinator", "--config", cluster.config, "--dir", run, log: "trace", reaction: reaction)
  }

  /// A worker that authenticates with its access file in `keys`.
  func worker(
    _ name: String, keys: String, log: String = "info", reaction: Reaction? = nil
  ) throws -> ComdProcess {
    try start(
      "worker", "--access", "\(keys)/workers/\(name).access", "--dir", "\(folder)/work/\(name)",
      "--threads", "1", log: log, reaction: reaction)
  }

  /// Picks ports on which a coordinator can be restarted, and creates keys for them.
  /// - Returns: the folder of the keys.
  func makeKeys() async throws -> String {
    let (control, bulk) = try await freePorts()
    try cluster.listen(control: control, bulk: bulk)
    #expect(try await start("init", "--dir", folder).end().status == 0)
    return folder + "/keys"
  }

  /// The same settings in a separate folder, run by one worker without faults.
  func undisturbed() async throws -> Student {
    let alone = folder + "/undisturbed"
    let process = try start("run", "--config", cluster.config, "--dir", alone, "--workers", "1")
    #expect(await process.end().status == 0)
    // An untrained student would be the same in every run.
    let changed = try TinyCluster.tensorsThatDiffer(folder + "/student", alone + "/student")
    #expect(changed.contains { $0.hasPrefix("language_model.") })
    return try Student(of: alone)
  }
}

/// A run's student: the reported digest, and the bytes in its output folder.
struct Student: Equatable {
  var digest: String
  var weights: Data

  init(of run: String) throws {
    digest = try #require(try RunReport(runFolder: run).student?.weightsSha256)
    weights = try Data(contentsOf: URL(filePath: run + "/student/model.safetensors"))
  }
}

/// A process that one reaction starts or finds, and another uses.
final class Shared: Sendable {
  private let process = Mutex<ComdProcess?>(nil)

  /// Starts the process once, and records any error as a test issue.
  func start(_ start: () throws -> ComdProcess) {
    do {
      let started = try start()
      process.withLock { $0 = started }
    } catch {
      Issue.record("not started: \(error)")
    }
  }

  var started: ComdProcess? { process.withLock { $0 } }
}

/// Two free ports below the ephemeral range: an outgoing connection could take an ephemeral port
/// while the coordinator is down.
func freePorts() async throws -> (Int, Int) {
  var found: [Int] = []
  for port in (20_000..<30_000).shuffled() where found.count < 2 {
    guard
      let probe = try? MessageServer(
        endpoint: "tcp://127.0.0.1:\(port)", security: .plainForBenchmarks)
    else { continue }
    await probe.close()
    found.append(port)
  }
  return (try #require(found.first), try #require(found.last))
}
