import CSQLite
import ClusterFixtures
import Foundation
import Store
import TestSupport
import Testing

@testable import CoordinatorRuntime

/// `Tests/Fixtures/Runs/record.py` interrupts a release's runs in several phases, and records the
/// work that the release did to finish them. Every later version must do the same work, and no
/// more.
extension EarlierRunTests {
  /// The content of a scenario's `expected.json`.
  private struct Recording: Decodable {
    /// With the placeholders `{folder}` and `{endpoint}`.
    var command: String
    /// Their values during the recording.
    var folder: String
    var endpoint: String
    /// The SHA-256 of the final weights.
    var student: String
    /// The content addresses of all jobs of the finished run, sorted.
    var addresses: [String]
    /// Jobs that were computed after resuming.
    var jobs: Int
    /// The seeds of the requests that the endpoint received after resuming, sorted.
    var seeds: [UInt64]
  }

  private static let interrupted =
    ((try? FileManager.default.contentsOfDirectory(atPath: fixture("Runs"))) ?? [])
    .filter { $0.hasSuffix("-interrupted.tar.xz") }.sorted()

  @Test(
    "resume from any phase without repeating a stored request",
    arguments: interrupted,
    ["answering", "judging", "int8", "endpoint", "images", "first-instructions"])
  func resumed(archive: String, scenario: String) async throws {
    let place = try TemporaryFolder()
    try tar("-xJf", fixture("Runs/\(archive)"), "-C", place.path)
    let recording = try JSONDecoder().decode(
      Recording.self, from: Data(contentsOf: URL(filePath: place.path("\(scenario)/expected.json")))
    )
    let server = try ScriptedServer { _, body in
      let seed = seed(of: body)
      return .json(completion("\(1 + seed % 10) \(1 + seed % 7)"))
    }
    defer { server.close() }
    let run = place.path("\(scenario)/run")
    for config in [place.path("\(scenario)/cluster.yaml"), run + "/cluster.yaml"] {
      try (try? String(contentsOfFile: config, encoding: .utf8))?
        .replacing(recording.folder, with: place.path)
        .replacing(recording.endpoint, with: server.url)
        .write(toFile: config, atomically: true, encoding: .utf8)
    }

    let words = recording.command.split(separator: " ").map {
      String($0.replacing("{folder}", with: place.path).replacing("{endpoint}", with: server.url))
    }
    let process = try ComdProcess(
      words, in: place.path, log: "trace", variables: ["RECORDED_KEY": "not-a-secret"])
    let (log, end) = (await process.said(), await process.end())
    try #require(end.status == 0, "\(log.suffix(10).joined(separator: "\n"))")

    if scenario == "first-instructions", archive.hasPrefix("1.0-") {
      // Their seeds now follow from `method.seed`, so only the three stored replies are the same.
      #expect(server.firstRequests.count == 8 - 3)
      let written = try String(contentsOfFile: run + "/questions.json", encoding: .utf8)
      #expect(written.matches(of: /"value" : "(.*)"/).prefix(3).map(\.1) == ["1 1", "2 2", "3 3"])
      #expect(!FileManager.default.fileExists(atPath: run + "/questions.json.replies"))
      return withExtendedLifetime(place) {}
    }
    #expect(try Student(of: run).digest == recording.student)
    #expect(try jobAddresses(of: run) == recording.addresses)
    #expect(RunHistory(log).accepted.count == recording.jobs)
    #expect(server.questions.map(seed).sorted() == recording.seeds)
    withExtendedLifetime(place) {}
  }

  @Test("include interrupted runs of the current version")
  func interruptedRunsAreRecorded() {
    let release = comdVersion.split(separator: ".").prefix(2).joined(separator: ".")
    #expect(
      Self.interrupted.contains("\(release)-interrupted.tar.xz"),
      "run Tests/Fixtures/Runs/record.py .build/release/comd, and commit its archive")
  }
}

private func seed(of request: String) -> UInt64 {
  struct Request: Decodable { var seed: UInt64 }
  return (try? JSONDecoder().decode(Request.self, from: Data(request.utf8)).seed) ?? 0
}

/// Read with SQLite itself, so that the check does not depend on the store under test.
private func jobAddresses(of run: String) throws -> [String] {
  var database: OpaquePointer?
  var query: OpaquePointer?
  defer {
    sqlite3_finalize(query)
    sqlite3_close(database)
  }
  try #require(sqlite3_open(run + "/run.sqlite", &database) == SQLITE_OK)
  let sql = "SELECT lower(hex(address)) FROM jobs ORDER BY 1"
  try #require(sqlite3_prepare_v2(database, sql, -1, &query, nil) == SQLITE_OK)
  var addresses: [String] = []
  while sqlite3_step(query) == SQLITE_ROW {
    addresses.append(String(cString: sqlite3_column_text(query, 0)))
  }
  return addresses
}
