import CComdSQLite
import Foundation
import TestSupport
import Testing

/// Each file's content and time of modification, by name.
private func snapshot(of folder: String) throws -> [String: String] {
  let files = FileManager.default
  return try (files.subpathsOfDirectory(atPath: folder) + ["."]).reduce(into: [:]) {
    let path = folder + "/" + $1
    let date = try files.attributesOfItem(atPath: path)[.modificationDate] as? Date
    let content = files.contents(atPath: path)?.base64EncodedString()
    $0[$1] = "\(date?.timeIntervalSince1970 ?? 0) \(content ?? "")"
  }
}

/// Runs SQL on the database of a run's folder, which it creates if necessary.
private func execute(_ sql: String, inRun folder: String) throws {
  var database: OpaquePointer?
  try #require(sqlite3_open(folder + "/run.sqlite", &database) == SQLITE_OK)
  defer { sqlite3_close(database) }
  try #require(sqlite3_exec(database, sql, nil, nil, nil) == SQLITE_OK)
}

@Suite("What comd 2.0 or an older version wrote", .timeLimit(.minutes(20)))
struct EarlierVersionTests {
  @Test("is refused by every command if it is a run, and left untouched")
  func run() async throws {
    let trial = try await TaskTrial(images: 60)
    let (config, old, new) = (
      try trial.config(), trial.folder.path("old"), trial.folder.path("new")
    )
    try FileManager.default.createDirectory(atPath: old, withIntermediateDirectories: true)
    try trial.folder.write(
      "old/report.json", #"{"run": "old", "finished": true, "iterations": []}"#)
    try execute(
      "PRAGMA journal_mode = WAL; CREATE TABLE facts (key); PRAGMA user_version = 22", inRun: old)
    let before = try snapshot(of: old)
    let options = [
      "--teacher", TaskTrial.models + "/teacher", "--student", TaskTrial.models + "/student",
      "--images", trial.images, "--prompt", "what ?",
    ]
    let commands = [
      ["run", "--config", config], ["run"] + options, ["coordinator", "--config", config],
      ["data", "check", "--config", config], ["status"], ["report"], ["pause"], ["dashboard"],
      ["show", "1"], ["backup", "--to", new],
      ["export", "--model", TaskTrial.models + "/student", "--out", new],
    ]
    for arguments in commands.map({ $0 + ["--dir", old] }) + [
      ["run", "--config", config, "--dir", new, "--results-from", old]
    ] {
      let process = try ComdProcess(arguments, in: trial.folder.path, log: "info", reaction: nil)
      let (end, said) = (await process.end(), await process.said().joined())
      #expect(
        end.status != 0 && said.contains(" \(old) has format 22"), "\(arguments)")
      #expect(try snapshot(of: old) == before, "\(arguments)")
    }
  }

  @Test("still answers if it is a student, unlike one with a newer task card")
  func student() async throws {
    let trial = try await TaskTrial(images: 2)
    let student = trial.folder.path("student")
    try FileManager.default.copyItem(atPath: TaskTrial.models + "/student", toPath: student)
    let card = """
      {
        "choices" : [
          "sand",
          "water"
        ],
        "max_new_tokens" : 256,
        "precision" : "f32",
        "prompt" : "what covers the ground ?",
        "teacher_calibration" : true,
        "validation" : {
          "agreed" : [
            0.875
          ],
          "disagreed" : [
            0.5
          ]
        }
      }
      """
    let predict = ["predict", student, trial.images, "--out"]
    try trial.folder.write("student/comd_task.json", card)
    try await trial.comd(more: predict + [trial.folder.path("answers.jsonl")])
    let answers = try trial.lines("answers.jsonl").map { $0["answer"] as? String }
    #expect(answers.count == 2 && answers.allSatisfy { $0 == "sand" || $0 == "water" })
    try trial.folder.write("student/comd_task.json", #"{"format_version": 2,"# + card.dropFirst())
    let newer = try await trial.comd(more: predict + [trial.folder.path("other.jsonl")], status: 1)
    #expect(newer.log.contains("a newer version of comd"))
  }

  @Test("answers as it did then if it is a shrunk model")
  func shrunkModel() async throws {
    let trial = try await TaskTrial(images: 1)
    let image = try Data(contentsOf: URL(filePath: fixture("Transformer/smolvlm/picture-0.png")))
    try trial.folder.write("one/a.png", [UInt8](image))
    try await trial.comd(
      "predict", fixture("EarlierVersions/shrunk-smolvlm"), trial.folder.path("one"), "--prompt",
      "What?", "--choices", "red,blue", "--precision", "f32", "--out", trial.folder.path("a.jsonl"))
    let probabilities = try trial.lines("a.jsonl").first?["probabilities"] as? [String: Double]
    let blue = try #require(probabilities?["blue"])
    #expect(abs(blue - 0.001351) < 3e-6)
  }
}
