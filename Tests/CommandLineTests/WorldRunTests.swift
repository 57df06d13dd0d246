import ComdCoordinatorRuntime
import Foundation
import Testing

@testable import Comd
@testable import ComdOpenEnded
@testable import ComdSharedSteps
@testable import ComdStore
@testable import CommandLineTool

private let top = URL(filePath: #filePath).deletingLastPathComponent()
  .deletingLastPathComponent().deletingLastPathComponent().path

@Suite("A run on Shapes with the bundled models", .timeLimit(.minutes(20)))
struct WorldRunTests {
  @Test("judges, separates difficult from easy, augments, and trains on the new instructions")
  func twoIterations() async throws {
    let folder = NSTemporaryDirectory() + "world-run-\(UUID().uuidString)"
    try FileManager.default.createDirectory(atPath: folder, withIntermediateDirectories: true)
    defer { try? FileManager.default.removeItem(atPath: folder) }
    func comd(_ words: String...) async throws {
      #expect(try await ComdProcess(words, in: folder).end().status == 0)
    }
    let run = folder + "/run"
    try await comd(
      "shapes", "sample", "--count", "8", "--questions", "3", "--captions", "48", "--evaluation",
      "1", "--out", folder + "/data")
    try await comd(
      "run", "--config", try settings(in: folder, data: folder + "/data"), "--dir", run,
      "--workers", "2")

    let report = try RunReport(runFolder: run)
    #expect(report.iterations.count == 2)
    let first = try #require(report.iterations.first)
    let second = try #require(report.iterations.last)
    let judged = try #require(first.assessment)
    #expect(judged.instructions == 20 && judged.judged + judged.unparsed == 20)
    #expect(report.judgeTrial?.scores == "expected")
    // The file has reference answers, so the judge is verified to be better than chance.
    #expect((judged.judgeTried ?? 0) > 4 && (judged.judgeRight ?? 0) > 0.6)
    #expect(judged.difficult > 0 && judged.difficult + judged.easy == judged.judged)
    let asked = try #require(first.augmentation)
    #expect(asked.asked == 24, "as many as at first")
    #expect(asked.accepted > 0)
    #expect(first.pools == .init(tuning: 24, cache: 24 + asked.accepted))
    // The tuning pool is replaced; the cache pool keeps everything, and all of it is trained on.
    #expect(second.pools?.tuning == asked.accepted)
    #expect(second.fineTuning?.instructions == 24 + asked.accepted)
    #expect(second.assessment?.instructions == 20)
    #expect(second.pools?.cache == 24 + asked.accepted)

    // The teacher answers each instruction once, although it is judged in both iterations. The
    // judge scores a pair of answers only once, and skips identical answers.
    let examined =
      (report.firstEvaluations ?? []) + report.iterations.flatMap { $0.evaluations ?? [] }
    let assessed = 24 + (24 + asked.accepted)
    let needed =
      (24 + asked.accepted) + assessed + 2 * assessed + asked.asked
      + examined.reduce(0) { $0 + ($1.items ?? 0) }
    let jobs = try #require(report.jobs)
    let reused = try #require(jobs.reused)
    #expect((needed - 2 * assessed..<needed).contains(jobs.accepted + reused))
    #expect(reused > 0 && reused < 2 * assessed)

    let manifest = try JSONDecoder().decode(
      Manifest.self, from: try Data(contentsOf: URL(filePath: run + "/manifest.json")))
    #expect(!manifest.kernel_set.isEmpty)
    #expect(manifest.kernel_set == report.kernelSet)
    try lookAtPage(of: run, report)
  }

  private func lookAtPage(of run: String, _ report: RunReport) throws {
    let page = try String(contentsOfFile: run + "/report.html", encoding: .utf8)
    #expect(page.utf8.count < 5_000_000)
    for words in ["fine-tuned on the teacher", "Random sample", "comd run --config", "seed: 1"] {
      #expect(page.contains(words), "\(words)")
    }
    #expect(page.contains("data:image/png;base64,"))
    let examples = RunExamples(runFolder: run)
    #expect(try examples.store.judgedIterations() == 1...2)
    func score(_ example: JudgedExample) -> Double {
      example.teacherFirst[1] + example.studentFirst[1]
    }
    for isWorse in [true, false] {
      let changed = try examples.store.mostChanged(from: 1, to: 2, isWorse: isWorse, count: 5)
      let gains = changed.map { (score($1) - score($0)) * (isWorse ? -1 : 1) }
      #expect(changed.allSatisfy { $0.id == $1.id } && gains.allSatisfy { $0 > 1.99 })
      #expect(gains == gains.sorted(by: >))
    }
  }

  private struct Manifest: Decodable { var kernel_set: String }

  /// The demo's settings, with other data, two iterations and a judge for all answers.
  private func settings(in folder: String, data: String) throws -> String {
    let method = """
      iterations: 2, min_new_instructions: 12600, turns: split, seed: 1, scores: expected, \
      duplicates: rouge-l, max_teacher_requests: none
      """
    let demo = top + "/Examples/shapes"
    let text = try String(contentsOfFile: demo + "/cluster.yaml", encoding: .utf8)
      .replacing("../../runs/shapes-data", with: data)
      .replacing("../../Models", with: top + "/Models")
      .replacing("prompts: prompts", with: "prompts: \(demo)/prompts")
      .replacing(/\nmethod: \{[^}]*\}/, with: "\nmethod: { \(method) }")
    let path = folder + "/cluster.yaml"
    try text.write(toFile: path, atomically: true, encoding: .utf8)
    return path
  }
}
