import ClusterFixtures
import ComdBlobStore
import ComdCoordinatorRuntime
import ComdData
import ComdMessages
import ComdSettings
import ComdSharedRules
import ComdStore
import Foundation
import Testing

@testable import ComdSharedSteps

@Suite("The images that an earlier student was trained on")
struct TrainedImagesTests {
  private func makeRun(seed: Int) throws -> MemoryRun {
    try MemoryRun(
      TinyInputs(
        instructions: 50, unusedImages: 60,
        method: "iterations: 2, max_teacher_requests: 300, seed: \(seed)"))
  }

  private func validationImages(of run: MemoryRun) -> Set<Digest> {
    Set(run.jobs(of: .evaluation(.teacher, set: 0, iteration: 0)).compactMap(\.request.image))
  }

  /// Gives the run's student the list, in the way of 4.0.
  private func setList(_ images: Set<Digest>, of run: MemoryRun) throws {
    let file = run.settings.models.student.path + "/" + TrainedImages.inlineFileName
    try Data(TrainedImages.encode(images)).write(to: URL(filePath: file))
  }

  private func list(of run: MemoryRun) throws -> Set<Digest> {
    try TrainedImages.read(ofModelAt: run.folder + "/student")
  }

  @Test("do not validate a run that continues from it, whose student lists them too")
  func student() async throws {
    let first = try makeRun(seed: 7_901)
    let outcome = try await first.finish()
    let saved = try #require(outcome.savedIteration)
    let trained = try list(of: first)
    #expect(trained == Set(outcome.tuningPools.prefix(saved).joined().flatMap(\.images)))

    let second = try makeRun(seed: 7_907)
    try setList(trained, of: second)
    try await second.finish()
    #expect(!validationImages(of: second).isEmpty)
    #expect(validationImages(of: second).isDisjoint(with: trained))
    #expect(try list(of: second).isStrictSuperset(of: trained))
  }

  @Test("are not in its folder, but a copy of that finds them")
  func published() async throws {
    // Students with the same weights share their list, so no other test has this seed.
    let run = try makeRun(seed: 7_919)
    try setList([TinyInputs.image(0)], of: run)
    try await run.finish()
    let (student, copy) = (run.folder + "/student", run.folder + "/elsewhere/far/away")
    let trained = try list(of: run)
    #expect(trained.count > 1)
    for name in try FileManager.default.contentsOfDirectory(atPath: student) {
      let text = String(
        decoding: try Data(contentsOf: URL(filePath: "\(student)/\(name)")), as: UTF8.self)
      #expect(!trained.contains { text.contains($0.hex) }, "\(name)")
    }
    try FileManager.default.createDirectory(
      atPath: run.folder + "/elsewhere/far", withIntermediateDirectories: true)
    try FileManager.default.copyItem(atPath: student, toPath: copy)
    #expect(try TrainedImages.read(ofModelAt: copy) == trained)
    #expect(try !TrainedImages.isMissing(ofModelAt: copy))

    // On another machine, only the run's folder has the list.
    let id = Digest(hashing: UUID().uuidString.utf8)
    for folder in [student, copy] {
      let file = URL(filePath: folder + "/" + TrainedImages.idFileName)
      try Data(TrainedImages.encode([id])).write(to: file, options: .atomic)
    }
    try TrainedImages.add(trained, to: id, in: run.folder)
    #expect(try list(of: run) == trained)
    #expect(try TrainedImages.isMissing(ofModelAt: copy))
  }

  @Test("leave a run without validation, and with a warning, if it has no other images")
  func nothingNew() async throws {
    let run = try makeRun(seed: 1)
    try setList(Set((0..<110).map(TinyInputs.image)), of: run)
    #expect(try await run.finish().instructionVerdict == nil)
    #expect(run.said.lines.contains { $0.contains("only 0 instructions are left for validation") })
  }

  @Test("do not validate a task either")
  func task() async throws {
    let run = try MemoryRun(
      TinyInputs(images: 120, isClassifier: false, limit: 100))
    let trained = Set((0..<60).map(TinyInputs.image))
    try setList(trained, of: run)
    try await run.finish()
    #expect(!validationImages(of: run).isEmpty)
    #expect(validationImages(of: run).isDisjoint(with: trained))
  }
}
