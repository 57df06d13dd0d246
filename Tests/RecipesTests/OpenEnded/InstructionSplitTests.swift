import ClusterFixtures
import ComdBlobStore
import ComdData
import ComdFormats
import ComdMessages
import ComdSharedRules
import ComdStore
import Foundation
import Testing

@Suite("The instructions that a run takes", .timeLimit(.minutes(20)))
struct InstructionSplitTests {
  @Test(
    "have no near-duplicate of a validation image, whoever has written them",
    arguments: [(instructions: 120, unused: 0), (60, 120), (12, 168)])
  func nearDuplicates(instructions: Int, unused: Int) async throws {
    let inputs = try TinyInputs(
      instructions: instructions, unusedImages: unused,
      method: "iterations: 1, max_teacher_requests: 500")
    let count = instructions + unused
    // Each scene has three files, which differ in brightness.
    var scenes: [Digest: Int] = [:]
    for number in 0..<count {
      let scene = number % (count / 3)
      var random = SeededRandom(seed: UInt64(scene))
      let pixels = (0..<48).map { _ in UInt8(random.below(250) + 3 * number / count) }
      let file = Image(width: 4, height: 4, pixels: pixels).png()
      try Data(file).write(to: URL(filePath: "\(inputs.folder)/own/\(number).png"))
      scenes[Digest(hashing: file)] = scene
    }
    let run = try MemoryRun(inputs)
    let trained = try await run.finish().cachePool.flatMap(\.images)
    let validated = run.jobs(of: .evaluation(.teacher, set: 0, iteration: 0)).compactMap(
      \.request.image)
    #expect(validated.count >= 12 && Set(trained).count >= count / 3)
    #expect(Set(trained.map { scenes[$0] }).isDisjoint(with: validated.map { scenes[$0] }))
    #expect(run.said.lines.contains { $0.contains("near-duplicates of validation images") })
  }

  @Test("ask the same about the same image once, but keep all answers that the user has given")
  func repetitions() async throws {
    for (answers, expected) in [("teacher", 20), ("references", 60)] {
      let inputs = try TinyInputs(
        instructions: 20, data: "validation_size: 0,", method: "iterations: 1, answers: \(answers)")
      let records = (0..<60).map {
        ["image": "\($0 % 20).png", "question": "Why?", "answer": "\($0)"]
      }
      try JSONEncoder().encode(records).write(to: URL(filePath: inputs.folder + "/own.json"))
      let run = try MemoryRun(inputs)
      #expect(try await run.finish().cachePool.count == expected)
      #expect(run.jobs(of: .teacherAnswers).count == (answers == "teacher" ? 20 : 0))
      #expect(run.said.lines.contains { $0.contains("40 instructions are") } == (expected == 20))
    }
  }
}
