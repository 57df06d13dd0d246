import ComdMessages
import ComdOpenEndedRules
import ComdSharedSteps
import TestSupport
import Testing

@testable import ComdStore

@Suite("Displayed instructions")
struct InstructionDisplayTests {
  private let folder: TemporaryFolder
  private let store: RunStore

  init() throws {
    folder = try TemporaryFolder()
    store = try RunStore(folder: folder.path)
  }

  @Test("are found by any substring, also if it is a whole word of another one")
  func search() throws {
    let texts = ["Is the cat red?", "Name the category.", "Is the bobcat reddish?", "Count dogs."]
    let scores = ScorePair(teacher: 9, student: 3)
    let judged = Assessment.judged(
      teacherFirst: scores, studentFirst: scores, difficulty: 0.5, difficult: true)
    for (number, text) in zip(1..., texts) {
      var asked = instruction(number)
      asked.text = text
      try store.fixInputs([
        .instructions([asked], iteration: 1), .assessment(of: asked.id, iteration: 1, judged),
      ])
    }
    let expected: [String: [Int64]] = [
      "CAT": [1, 2, 3], "the cat": [1, 2], "cat red": [1, 3], " cat ": [1], "s the b": [3],
      "?": [1, 3], "the dogs": [], "the horse": [],
    ]
    for (text, ids) in expected {
      var choice = ExampleChoice(iteration: 1)
      choice.text = text
      let found = try store.examples(choice)
      #expect(found.examples.map(\.id) == ids && found.total == ids.count, "\(text)")
    }
  }

  @Test("have their ancestors, unless a damaged run makes one its own ancestor")
  func ancestors() throws {
    func child(_ number: Int, of parent: Int64) -> Instruction {
      var child = instruction(number)
      child.lineage = .augmented(from: InstructionID(parent), iteration: 1)
      return child
    }
    let sound = [instruction(1), child(2, of: 1), child(3, of: 2)]
    let cyclic = [child(4, of: 4), child(5, of: 6), child(6, of: 5)]
    try store.fixInputs([.instructions(sound + cyclic, iteration: 1)])
    #expect(try store.story(of: 3)?.ancestors.map(\.id) == [2, 1])
    for damaged in cyclic {
      #expect(throws: StoreError.self) { try store.story(of: damaged.id.number) }
    }
  }
}
