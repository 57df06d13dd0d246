import ComdBlobStore
import ComdMessages
import ComdStore
import Foundation
import TestSupport
import Testing

@testable import Comd
@testable import ComdTaskRules

@Suite("A fallback's audit over several calls")
struct StoredAuditTests {
  private let folder: TemporaryFolder
  private let record = ConfidenceRecord(agreed: Array(repeating: 0.9, count: 200), disagreed: [])

  init() throws { folder = try TemporaryFolder() }

  private func open(
    _ ledger: String, prompt: String = "What?", agreement: Double = 0.95, teacher: UInt8 = 1
  ) throws -> StoredAudit {
    let card = TaskCard(
      ImageTask(prompt: prompt, answer: .text), precision: .f32, teacherCalibration: false,
      validation: record)
    var stored = try StoredAudit(
      #require(FallbackAudit(record, agreement: agreement)), of: card, agreement: agreement,
      in: Ledger(file: folder.path(ledger)), Reporter { _ in })
    stored.use(teacher: Digest(hashing: [teacher]))
    return stored
  }

  /// Predicts 800 images. From the 100th on, the student is confidently wrong about every third.
  ///
  /// - Returns: the images that the teacher got, and the findings.
  private func predict(into ledger: String, perCall: Int) throws -> (
    asked: [Int], findings: [FallbackAudit.Finding]
  ) {
    var asked: [Int] = []
    var findings: [FallbackAudit.Finding] = []
    for first in stride(from: 0, to: 800, by: perCall) {
      var stored = try open(ledger)
      for position in 0..<perCall {
        guard let reason = stored.reason(forAskingAt: position, confidence: 0.9) else {
          stored.audit.addKept()
          continue
        }
        let image = first + position
        asked.append(image)
        let agrees = image < 100 || !image.isMultiple(of: 3)
        if let finding = stored.audit.add(reason, confidence: 0.9, agrees: agrees) {
          findings.append(finding)
        }
      }
      stored.save()
    }
    return (asked, findings)
  }

  @Test("asks about the same images and has the same findings with 20 images a call as with 800")
  func smallBatches() throws {
    let once = try predict(into: "once", perCall: 800)
    let daily = try predict(into: "daily", perCall: 20)
    #expect(once.findings.count >= 2)
    #expect(daily.asked == once.asked && daily.findings == once.findings)
  }

  @Test("is not continued for another student, agreement or teacher")
  func keys() throws {
    _ = try predict(into: "a", perCall: 800)
    #expect(try open("a").audit.isAlerted)
    let others = try [open("a", prompt: "Who?"), open("a", agreement: 0.9), open("a", teacher: 2)]
    #expect(others.allSatisfy { !$0.audit.isAlerted && $0.earlierImages == 0 })
  }

  @Test("refuses a state with an extreme number")
  func extremeNumbers() throws {
    let audit = try #require(FallbackAudit(record, agreement: 0.95))
    let json = String(decoding: try JSONEncoder().encode(audit.state), as: UTF8.self)
    func resumes(_ json: String) -> Bool {
      (try? JSONDecoder().decode(FallbackAudit.State.self, from: Data(json.utf8)))
        .flatMap(audit.resuming) != nil
    }
    #expect(resumes(json))
    #expect(
      !withEachNumberReplaced(json, by: ["\(Int.max)", "-5", "1e300"]).contains(where: resumes))
  }
}
