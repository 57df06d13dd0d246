import Comd
import ComdBlobStore
import ComdData
import ComdMessages
import ComdSharedRules
import ComdStore
import ComdTaskRules
import Foundation
import TestSupport
import Testing

@testable import ComdSharedSteps

@Suite("The export of a run's answers")
struct AnswerExportTests {
  private let folder: TemporaryFolder

  init() throws { folder = try TemporaryFolder() }

  private func export(_ run: MemoryRun, to name: String) throws -> AnswerExport.Summary {
    try AnswerExport(ofRun: run.folder, to: folder.path(name), Reporter { _ in }).save()
  }

  private func records(in file: String) throws -> [InstructionRecord] {
    try InstructionFile(file).map { try $0.get() }
  }

  @Test("has what the students were trained on, or the answers so far, and no validation answer")
  func openEnded() async throws {
    // The filter drops the instructions whose number ends with a 3.
    let filter = try folder.write(
      "filter.sh",
      #"sed -E 's/.*"id":([0-9]+).*/{"id":\1,"keep":true}/; s/3,"keep":true/3,"keep":false/'"#)
    let run = try MemoryRun(
      TinyInputs(
        instructions: 16, data: "validation_size: 2,",
        extra: "filters: { command: sh \(filter) }"))
    try await run.advance { try $0.hasFixedInputs() }
    #expect(throws: ComdError.self) { try export(run, to: "none") }
    try await run.advance { try $0.results(of: .teacherAnswers).count == 14 }
    let early = try export(run, to: "early")
    #expect(early.answers == 14 && early.unfiltered == 14)

    try await run.finish(killedAfter: 1)
    let summary = try export(run, to: "all")
    #expect(summary.answers == 12 && summary.unfiltered == 0)
    let store = try run.store()
    let replies = try store.results(of: .teacherAnswers)
    let expected = try store.instructions(iteration: 1).filter { $0.id.number % 10 != 3 }
    let read = try records(in: summary.file)
    #expect(
      read.map { $0.questions.map(\.reference) } == expected.map { [replies[$0.id.jobIndex]?.text] }
    )
    let copies = try read.flatMap(\.images).map {
      try Digest(hashing: Data(contentsOf: URL(filePath: folder.path("all/" + $0))))
    }
    #expect(try Set(copies) == store.images(trainedOnThrough: 1))

    #expect(throws: ComdError.self) { try export(run, to: "all") }
    // An interrupted export has left only images.
    for name in ["train.jsonl", "dataset_info.json"] {
      try FileManager.default.removeItem(atPath: folder.path("all/" + name))
    }
    #expect(try export(run, to: "all").answers == 12)

    let lost = try #require((0..<16).first { TinyInputs.image($0) == copies[0] })
    try FileManager.default.removeItem(atPath: run.inputs.folder + "/own/\(lost).png")
    let partial = try export(run, to: "partial")
    #expect(partial.answers == 11 && partial.skipped == 1)
  }

  @Test("has a task's training images with their classes", arguments: [false, true])
  func task(isClassifier: Bool) async throws {
    let run = try MemoryRun(TinyInputs(images: 70, isClassifier: isClassifier, limit: 50))
    let outcome = try await run.finish()
    let read = try records(in: export(run, to: "all").file)
    #expect(
      read.flatMap(\.images)
        == outcome.trainingImages.map { "images/\($0.digest.hex.prefix(16)).png" })
    #expect(Set(read.flatMap(\.questions).map(\.reference)) == ["sand", "water"])
  }

  @Test("writes conversations that comd reads back, with one placeholder for each image")
  func conversations() throws {
    var random = SeededRandom(seed: 1)
    let words = ["a", "\"b\"", "é", "c\nd", "x <image> y", "x <video>\u{301}", "x <audio> y", "\\"]
    func text() -> String {
      (0...random.below(3)).map { _ in words[random.below(words.count)] }.joined()
    }
    func question() -> Message<Digest> {
      .user(
        text(), images: (0..<random.below(3)).map { _ in digest(UInt64(random.below(1_000))) },
        placement: random.below(2) == 0 ? .beforeQuestion : .afterQuestion)
    }
    let answers = (0..<100).map { number in
      var messages: [Message<Digest>] = random.below(2) == 0 ? [.system(text())] : []
      for _ in 0..<random.below(3) { messages += [question(), .assistant(text())] }
      let instruction = Instruction(
        id: InstructionID(Int64(number)), messages: messages + [question()],
        type: InstructionType("alt text"), lineage: .imported(record: "", turn: 0))
      return AnsweredInstruction(instruction, answer: text())
    }
    let written = answers.map { ChatRecord($0, isMultimodal: true) { $0.hex + ".png" } }
    let lines = try written.map { try JSONEncoder().encode($0) + [UInt8(ascii: "\n")] }
    let read = try records(in: folder.write("train.jsonl", lines.joined()))
    try #require(read.count == answers.count)

    for (index, answer) in answers.enumerated() {
      let record = read[index]
      let messages = answer.instruction.messages.map { $0.mapImages { $0.hex + ".png" } }
      #expect(record.questions.map { $0.withContext(record.images) } == [messages])
      #expect(record.questions[0].reference == answer.answer && record.type.name == "alt text")
      let values = Array(written[index].sharegpt.compactMap { $0["value"] }.joined().utf8)
      let counts = ["<image>", "<video>", "<audio>"].map { values.ranges(of: $0.utf8).count }
      #expect(counts == [record.images.count, 0, 0])
    }
  }
}
