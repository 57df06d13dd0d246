import Comd
import ComdBlobStore
import ComdCoordinatorCore
import ComdMessages
import ComdOpenEndedRules
import ComdSharedRules
import ComdSharedSteps
import ComdStore
import ComdWire
import Foundation
import TestSupport
import Testing

@testable import ComdOpenEnded

@Suite("A student that keeps what it knew", .timeLimit(.minutes(20)))
struct ForgettingTests {
  private static let ownReply = "What the untrained student says."

  /// The student passes all checks. After fine-tuning, it fails those of the `lost` forms.
  private func makeRun(
    _ method: String = "iterations: 1", losing lost: Set<AnswerForm> = [], extra: String = ""
  ) throws -> MemoryRun {
    let inputs = try TinyInputs(
      instructions: 46, data: "validation_size: 16,", method: method + ", scores: agreement",
      extra: extra)
    let workers = Workers(reply: { job in
      if job.label.array == .replayedAnswers { return GenerationResult(saying: Self.ownReply) }
      let form = AnswerForm.allCases.first { $0.instructions.contains(where: job.text.contains) }
      guard let form else { return job.plausibleResult }
      let isLost = lost.contains(form) && job.label.array != .formChecks(iteration: 0)
      return GenerationResult(saying: isLost ? "a face with a face" : form.obedientReply)
    })
    return try MemoryRun(inputs, workers)
  }

  /// How many replayed answers the training data of each fine-tuning run has.
  private func trainedReplays(of run: MemoryRun) throws -> [Int] {
    let store = try run.store()
    return try run.events.plans.map { plan in
      try decodeTrainingSamples(store.blobs.read(plan.dataset)).flatMap(\.sequences)
        .count { "\($0)".contains(Self.ownReply) }
    }
  }

  @Test("is trained on its own untrained answers, which cost no request and add no step")
  func replays() async throws {
    let run = try makeRun("iterations: 2")
    let outcome = try await run.finish()
    let plain = try makeRun("iterations: 2, replay: false")
    try await plain.finish()

    let counts = try trainedReplays(of: run)
    #expect(counts[0] > 0 && counts[1] > counts[0])
    #expect(try trainedReplays(of: plain) == [0, 0])
    #expect(run.events.plans[0].stepsTotal == plain.events.plans[0].stepsTotal)
    let jobs = run.jobs(of: .replayedAnswers)
    // The replies to the user's own questions contradict the teacher.
    let general = jobs.count { ReplayedInstructions.general.contains(where: $0.text.contains) }
    #expect(general == counts[1] && general < jobs.count)
    #expect(jobs.allSatisfy { $0.role == .student })
    #expect(Set(jobs.map(\.request.generation?.model)) == [run.events.plans[0].model])
    let images = try run.store().images(trainedOnThrough: 2)
    #expect(jobs.compactMap(\.request.image).allSatisfy(images.contains))
    let verdict = try #require(outcome.instructionVerdict)
    #expect(verdict.replayedAnswers == counts[verdict.iteration - 1])
  }

  @Test("is the same after kills, and with another order of results")
  func resumes() async throws {
    let whole = try makeRun("iterations: 2")
    let killed = try makeRun("iterations: 2")
    killed.workers.seed = 7
    let outcome = try await killed.finish(killedAfter: 4)
    #expect(try await whole.finish().differences(from: outcome) == [])
    #expect(killed.jobs(of: .replayedAnswers).count == whole.jobs(of: .replayedAnswers).count)
  }

  @Test("gets no replay with the preset paper, or if it follows no instructions")
  func noReplay() async throws {
    let paper = try makeRun("iterations: 1, preset: paper")
    #expect(try await paper.finish().instructionVerdict?.following != nil)
    #expect(paper.jobs(of: .replayedAnswers).isEmpty)

    let babbling = try makeRun()
    babbling.workers = Workers()
    #expect(try await babbling.finish().instructionVerdict?.following == nil)
    #expect(babbling.jobs(of: .replayedAnswers).isEmpty)
  }

  @Test("has its replayed answers marked in an export, and not filtered")
  func export() async throws {
    let folder = try TemporaryFolder()
    let filter = try folder.write(
      "filter.sh",
      #"sed -E '/untrained/s/.*/no verdict/; s/.*"id":([0-9]+).*/{"id":\1,"keep":true}/'"#)
    let run = try makeRun(extra: "filters: { command: sh \(filter) }")
    try await run.finish()
    let summary = try AnswerExport(ofRun: run.folder, to: folder.path("out"), Reporter { _ in })
      .save()
    let lines = try String(contentsOfFile: summary.file, encoding: .utf8).split(separator: "\n")
    let marked = lines.filter { $0.contains(#""replayed":true"#) }
    #expect(marked == lines.filter { $0.contains(Self.ownReply) })
    #expect(try marked.count > 0 && [marked.count] == trainedReplays(of: run))
    #expect(summary.replayed == marked.count && summary.answers == 30 + marked.count)
  }

  @Test("has a verdict that begins with what it has lost, and a card without its reply")
  func verdict() async throws {
    let run = try makeRun("iterations: 1, replay: false", losing: [.long, .oneWord])
    let verdict = try #require(try await run.finish().instructionVerdict)
    let loss =
      "worse at following requests for a long answer and one word: it passes 0 of 32 checks, "
      + "against 32 before."
    let example =
      #"Asked "Describe this image in detail.", it replies in 5 words: "a face with a face""#
    #expect(verdict.result[0].hasSuffix(loss + " " + example))
    #expect(verdict.advice[0].contains("method.replay=true"))
    let card = try String(contentsOfFile: run.folder + "/student/README.md", encoding: .utf8)
    #expect(card.contains("worse at following") && !card.contains("a face"))

    let advised = try makeRun("iterations: 1, replay: true")
    advised.earlier = run.folder
    let kept = try #require(try await advised.finish().instructionVerdict)
    #expect(advised.computed(by: .teacher).isEmpty && kept.replayedAnswers != nil)
    #expect(!kept.text.contains("worse at following"))
    #expect(kept.text.contains("it passes 96 of 96 checks, against 96 before"))
  }
}
