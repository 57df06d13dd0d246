import ComdShapes
import Testing

@testable import ComdOpenEndedRules

private let sources = ["How many cups are there?", "Is the door open?", "What color is the car?"]
private let written = ["How many dogs are there?", "Is the sun out?", "What color is the bus?"]

private func read(_ reply: String, like sources: [String] = sources, isTruncated: Bool = false)
  -> [String]
{
  pairs(inList: reply, like: sources, isTruncated: isTruncated).map {
    "\($0.question) = \($0.answer ?? "nil")"
  }
}

@Suite("A list of questions with their answers")
struct PairReadingTests {
  private let expected = zip(written, ["3", "No", "red"]).map { "\($0) = \($1)" }

  @Test(
    "is read in the forms that chat models write",
    arguments: [
      """
      1. How many dogs are there? Answer: 3
      2. Is the sun out? Answer: No
      3. What color is the bus? Answer: red
      """,
      """
      Sure! Here are the questions:

      1. **How many dogs are there?** **Answer:** 3
      2. **Is the sun out?** **Answer**: No
      3. **What color is the bus?** - *Answer:* red
      """,
      """
      **1.** Question: How many dogs are there?
         Answer: 3
      **2.** Question: Is the sun out?
         Answer: No
      **3.** Question: What color is the bus?
         - Answer: red
      """,
      """
      ```json
      [{"question": "How many dogs are there?", "answer": 3},
       {"question": "Is the sun out?", "answer": "No"},
       {"question": "What color is the bus?", "answer": "red"}]
      ```
      """,
    ])
  func forms(reply: String) { #expect(read(reply) == expected) }

  @Test(
    "keeps only its questions if it has other labels than it was asked for, or several lists",
    arguments: [
      """
      Here they are.
      Q: How many dogs are there?
      A: 3
      Q: Is the sun out?
      A: No
      Q: What color is the bus?
      A: red
      """,
      """
      | # | Question | Answer |
      |---|---|---|
      | 1 | How many dogs are there? | 3 |
      | 2 | Is the sun out? | No |
      | 3 | What color is the bus? | red |
      """,
      """
      1) How many dogs are there? 3
      2) Is the sun out? — No
      3) What color is the bus? (Answer: red)
      """,
      """
      1. How many cups are there? → How many dogs are there? Answer: 3
      2. Is the sun out? (Yes/No)
      Answer: No
      3. What color is the bus? Ответ: red

      Notes:
      1. I counted them twice.
      """,
      """
      The examples:
      1. How many cups are there? Answer: 2
      2. Is the door open? Answer: Yes
      3. What color is the car? Answer: blue
      For this image:
      1. How many dogs are there? Answer: 3
      2. Is the sun out? Answer: No
      3. What color is the bus? Answer: red
      """,
    ])
  func ambiguous(reply: String) { #expect(read(reply) == written.map { "\($0) = nil" }) }

  @Test(
    "has no answer whose end is in doubt",
    arguments: [
      "3. What color is the bus? Answer: red\n\nLet me know if you would like more!",
      "**3. What color is the bus? Answer: red**", "3. What color is the bus? **Answer: red**",
      "3. What color is the bus? [Answer: red]", "| 3 | What color is the bus? | Answer: red |",
      "3. What color is the bus? Answer: Answer: red",
    ])
  func unclearEnd(last: String) {
    let reply = "1. \(written[0]) Answer: 3\n2. \(written[1]) Answer: No\n" + last
    #expect(read(reply) == expected.prefix(2) + ["\(written[2]) = nil"])
  }

  @Test("keeps its complete pairs if it is truncated")
  func truncated() {
    let text = "1. \(written[0]) Answer: 3\n2. \(written[1]) Answer: No\n3. \(written[2]) Answer: r"
    #expect(read(text, isTruncated: true) == expected.prefix(2) + [" = nil"])
    let json = #"{"pairs": [{"q": "\#(written[0])", "a": "3"}, {"q": "\#(written[1])", "a": "N"#
    #expect(read(json, isTruncated: true) == [expected[0], " = nil", " = nil"])
  }

  @Test(
    "keeps a question without the answer, if that is missing, long or a refusal",
    arguments: [
      "", " Answer: LONG", " Ответ: [LONG]", " Answer: N/A",
      " Answer: I'm sorry, but I can't help with that.",
      " Answer: The following:\n- a cup\n- a plate", " Answer: a cup,\n- a plate",
      " Answer: " + String(repeating: "very ", count: 30) + "many",
    ])
  func unanswered(ending: String) {
    let reply = "1. \(written[0])\(ending)\n2. \(written[1]) Answer: No\n3. N/A"
    #expect(read(reply).prefix(2) == ["\(written[0]) = nil", expected[1]])
  }

  @Test("does not take a count on a line of its own for the number of an item")
  func bareCount() {
    let reply = "1. \(written[1]) Answer: No\n2. \(written[0])\n1\nThat is all."
    #expect(read(reply).prefix(2) == [expected[1], "\(written[0]) = nil"])
  }

  @Test("has nothing for a skipped example, or in a refusal")
  func skipped() {
    #expect(read("N/A\n\(written[1]) Answer: No\nN/A") == [" = nil", expected[1], " = nil"])
    #expect(
      read("1. N/A\n2. \(written[1]) Answer: No\n3. N/A") == [" = nil", expected[1], " = nil"])
    #expect(read("I'm sorry, I can't help with that.") == Array(repeating: " = nil", count: 3))
  }

  @Test("takes words such as long and none for answers")
  func markLikeAnswers() {
    let reply = "1. Is the rope long or short? Answer: long\n2. Which are wet? Answer: None\n3. N/A"
    #expect(
      read(reply).prefix(2) == ["Is the rope long or short? = long", "Which are wet? = None"])
  }

  @Test("gets back a sentence with which several examples end, but no other")
  func formatInstruction() {
    let sources = [
      sources[0] + "\nAnswer briefly.", sources[1] + "\nAnswer briefly.",
      sources[2] + " Look at the red box.",
    ]
    let reply = """
      1. \(written[0]) Answer: 3
      2. \(written[1]) Answer briefly. Answer: No
      3. \(written[2]) Answer: red
      """
    #expect(
      read(reply, like: sources) == [
        "\(written[0])\nAnswer briefly. = 3", "\(written[1]) Answer briefly. = No", expected[2],
      ])
  }
}

@Suite("A list of answers to given questions")
struct AnswerReadingTests {
  private func read(_ reply: String, isTruncated: Bool = false) -> [String?] {
    answers(inList: reply, to: sources, isTruncated: isTruncated)
  }

  @Test(
    "is read as a numbered list, and as JSON",
    arguments: ["1. 2\n2. Yes\n3. blue", #"{"answers": [2, "Yes", "blue"]}"#])
  func forms(reply: String) { #expect(read(reply) == ["2", "Yes", "blue"]) }

  @Test("keeps each answer as it is written")
  func verbatim() {
    let reply = "1. DANGER: deep water\n2. **Yes** | (mostly)\n3. \"blue\""
    #expect(read(reply) == ["DANGER: deep water", "**Yes** | (mostly)", "\"blue\""])
    let document = #"{"answers": [2.50, true, "Why?\n1. Because"]}"#
    #expect(read(document) == ["2.50", "true", "Why?\n1. Because"])
  }

  @Test("has no answer that is truncated, long, or more than was asked for")
  func partial() {
    #expect(read("1. 2\n2. Yes\n3. bl", isTruncated: true) == ["2", "Yes", nil])
    #expect(read("1. 2\n2. Yes\n3. [\"red\"]\n") == ["2", "Yes", "[\"red\"]"])
    #expect(read("1. LONG\n2. Answer: Yes\n3. blue") == [nil, nil, "blue"])
    #expect(read("1. 2 2. Yes\n3. blue") == [nil, nil, "blue"])
    #expect(read("1. 12 Example Road\nSampletown\n2. Yes\n3. blue\n\nBye!") == [nil, "Yes", nil])
    #expect(read("1. How many cups are there: 2\n**2. Yes**\n3. blue") == [nil, nil, "blue"])
  }

  @Test(
    "has none if they may belong to other questions",
    arguments: [
      "1. 2\n2. cups\n3. Yes\n4. blue", "2", "3\nYes\nblue", "1. 2\n2. blue", "1. 2 2. Yes 3. blue",
      "1. 2\n2. Yes\n3. Two colors:\n   1. red\n   2. white", "I see two cups.\nThe car is blue.",
      #"["1. 2", "2. Yes", "3. blue"]"#, #"{"1": "2", "2": "Yes", "3": ["red", "white", "blue"]}"#,
      zip(1..., written).map { "\($0). \($1) Answer: 3" }.joined(separator: "\n"),
      zip(1..., written).map { "\($0). \($1)" }.joined(separator: "\n"),
    ])
  func mismatched(reply: String) { #expect(read(reply) == [nil, nil, nil]) }
}
