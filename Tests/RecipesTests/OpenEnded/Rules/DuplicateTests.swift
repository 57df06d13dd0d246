import ComdMessages
import ComdOpenEndedRules
import ComdSharedRules
import Testing

@Suite("The duplicate filter")
struct DuplicateTests {
  private static let format = " Answer the question using a single word or phrase."
  /// It has 20 content words.
  private static let long = """
    Compare the clothes, shoes, hats and bags worn by both people standing near the old wooden \
    gate, then explain which weather they
    """

  private func admits(_ new: String, after old: String, _ method: Method) -> Bool {
    var pools = Pools(imported: [draft(old)])
    let proposal = Proposal(from: InstructionID(1), reply: new)
    _ = admit([proposal], to: &pools, iteration: 1, method: method)
    return pools.tuning.map(\.text) == [new]
  }

  @Test(
    "admits distinct questions that the paper's rule rejects",
    arguments: [
      ("How many chairs are there?", "How many lamps are there?"),
      ("What is left of the sofa?", "What is right of the sofa?"),
      ("Is the door open?", "Is the door not open?"),
      ("Are there 2 red cups?", "Are there 3 red cups?"),
      ("Wie viele Tische sind da?", "Wie viele Lampen sind da?"),
      ("Who runs?" + format, "Is it raining?" + format),
      ("Who runs? \(long) expect.", "Who sits? \(long) expect."),
    ])
  func distinct(old: String, new: String) {
    #expect(admits(new, after: old, Method()))
    #expect(!admits(new, after: old, Method(duplicates: .rougeL)))
  }

  @Test(
    "rejects a paraphrase under both rules",
    arguments: [
      ("How many chairs are there?", "how many chairs are there"),
      ("How many chairs are there?", "How many chairs are visible?"),
      ("What color is the car in the image?", "What color is the car in this picture?"),
      ("Is there a dog?" + format, "Can you see a dog?" + format),
      ("What color is the large car?", "What color is the large car? Be brief."),
      ("\(long) expect.", "\(long) anticipate."),
      ("这是什么？", "这是什么？"),
    ])
  func paraphrase(old: String, new: String) {
    for rule in DuplicateRule.allCases {
      #expect(!admits(new, after: old, Method(duplicates: rule)), "\(rule)")
    }
  }

  @Test("finds a duplicate even if a distinct question is more similar")
  func behindDistinct() {
    let existing = ["How many red lamps are there?", "How many red chairs?"]
    var pools = Pools(imported: existing.map { draft($0) })
    let proposal = Proposal(from: InstructionID(1), reply: "How many red chairs are there?")
    let decisions = admit([proposal], to: &pools, iteration: 1, method: Method())
    #expect(decisions.map(\.outcome) == [.rejected(.tooSimilar(to: InstructionID(2), rougeL: 0.8))])
  }
}
