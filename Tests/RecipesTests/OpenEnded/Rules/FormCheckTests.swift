import ComdMessages
import ComdOpenEndedRules
import TestSupport
import Testing

@Suite("The checks of instruction following")
struct FormCheckTests {
  private let checks = FormCheck.all(about: (0..<40).map(imageDigest))

  private func replies(_ reply: (FormCheck) -> String) -> [Int: String] {
    Dictionary(uniqueKeysWithValues: checks.enumerated().map { ($0, reply($1)) })
  }

  @Test(
    "accept only a reply of the form",
    arguments: [
      (AnswerForm.long, [String(repeating: "a face with ", count: 20), "A dog runs on the sand."]),
      (.sentence, ["Dog.", "A dog runs. It is brown.", "- a dog\n- the sand"]),
      (.oneWord, ["A brown dog."]), (.yesOrNo, ["No, there is no dog.", "maybe"]),
      (.number, ["There are 2.", "none"]), (.letter, ["A dog", "dog", "E"]),
    ])
  func forms(form: AnswerForm, wrong: [String]) {
    #expect(form.matches(form.obedientReply))
    #expect((wrong + [""]).filter(form.matches).isEmpty)
  }

  @Test("ask no question twice, however few images there are", arguments: [0, 1, 3, 8, 16, 40])
  func distinct(images: Int) {
    let checks = FormCheck.all(about: (0..<UInt64(images)).map(imageDigest))
    #expect(Set(checks).count == checks.count)
    #expect(Set(checks.map(\.text)).count == (images == 0 ? 0 : 48))
    #expect(Set(checks.map(\.image)).count == min(images, FormCheck.imagesMax))
  }

  @Test("are not passed by a model that knows only short answers, or only captions")
  func untrainedModels() {
    #expect(FormCheck.areMostlyPassed(checks, by: replies(\.form.obedientReply)))
    let short = replies { [.yesOrNo, .number].contains($0.form) ? $0.form.obedientReply : "red" }
    #expect(!FormCheck.areMostlyPassed(checks, by: short))
    #expect(!FormCheck.areMostlyPassed(checks, by: replies { _ in AnswerForm.long.obedientReply }))
    #expect(!FormCheck.areMostlyPassed([], by: [:]))
  }

  @Test("name the lost forms with an example, and none for an unchanged student")
  func losses() throws {
    let before = replies(\.form.obedientReply)
    #expect(InstructionFollowing(checks, before: before, after: before)?.lost == [])
    let after = replies { $0.form == .long ? "a face" : $0.form.obedientReply }
    let lost = try #require(InstructionFollowing(checks, before: before, after: after)).lost
    try #require(lost.map(\.form) == [.long])
    #expect(lost[0].before == 16 && lost[0].after == 0)
    #expect(lost[0].example?.after == "a face")
    #expect(InstructionFollowing(checks, before: after, after: before)?.lost == [])
  }

  @Test("do not take a failed job for a loss")
  func missingReplies() {
    let before = replies(\.form.obedientReply)
    let after = before.filter { checks[$0.key].form != .long }
    #expect(InstructionFollowing(checks, before: before, after: after)?.lost == [])
    #expect(InstructionFollowing(checks, before: before, after: [:]) == nil)
  }

  @Test("rarely name a loss by chance, and find one of most answers")
  func simulation() {
    let runs = trials(100, of: 1_000)
    var random = SeededRandom(seed: 1)
    func student(_ rate: (AnswerForm) -> Double) -> [Int: String] {
      replies { random.unit() < rate($0.form) ? $0.form.obedientReply : "" }
    }
    func alarms(before: Double, after: (AnswerForm) -> Double) -> Int {
      (0..<runs).count { _ in
        let following = InstructionFollowing(
          checks, before: student { _ in before }, after: student(after))
        return following?.lost.isEmpty == false
      }
    }
    #expect(alarms(before: 0.5) { _ in 0.5 } <= mostEvents(at: 0.025, in: runs))
    #expect(alarms(before: 0.95) { $0 == .long ? 0.2 : 0.95 } >= fewestEvents(at: 0.95, in: runs))
  }
}
