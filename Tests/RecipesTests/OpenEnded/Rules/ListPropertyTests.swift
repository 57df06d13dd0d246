import ComdMessages
import Foundation
import TestSupport
import Testing

@testable import ComdOpenEndedRules

/// One way in which a model writes a whole list.
struct ListStyle: Sendable, CustomTestStringConvertible {
  typealias Items = [(number: Int, question: String, answer: String)]

  var testDescription: String
  var isStructured = false
  var write: @Sendable (Items) -> String

  /// - Parameter pattern: an item, with `#` for its number, `Q` for its question, and its answer
  ///   after it.
  static func lines(_ pattern: String, between: String = "\n", opening: String = "") -> Self {
    Self(testDescription: (opening + pattern + between).debugDescription) { items in
      let lines = items.map { number, question, answer in
        pattern.replacing("#", with: "\(number)").replacing("Q", with: question) + answer
      }
      return opening + lines.joined(separator: between)
    }
  }

  static func json(
    _ name: String, fenced: Bool = false, _ value: @escaping @Sendable (Items) -> Any
  )
    -> Self
  {
    Self(testDescription: name, isStructured: true) { items in
      let data = try? JSONSerialization.data(withJSONObject: value(items), options: .prettyPrinted)
      let text = String(decoding: data ?? Data(), as: UTF8.self)
      return fenced ? "Here it is:\n```json\n\(text)\n```" : text
    }
  }

  static let objects = [
    json("objects") { $0.map { ["question": $0.question, "answer": $0.answer] } },
    json("objects in a code block", fenced: true) {
      ["pairs": $0.map { ["q": $0.question, "a": $0.answer] }]
    },
  ]

  static let ofAnswers =
    ["#. ", "#) ", "(#) ", "#: ", "**#.** ", "**#**. ", "#、 ", "  #.\t"].map { lines($0) } + [
      lines("#. ", between: "\r\n\r\n", opening: "Sure! Here are the answers:\n\n"),
      json("strings") { $0.map(\.answer) },
      json("strings in an object", fenced: true) { ["answers": $0.map(\.answer)] },
    ] + objects

  static let ofPairs =
    [
      "#. Q Answer: ", "#) Q Answer:", "#. **Q** **Answer:** ", "**#. Q** **Answer**: ",
      "#. Q - *Answer:* ", "**#.** Frage: Q\n   - Antwort: ", "#. Q\nAnswer: ", "Q Answer: ",
      "- Q\n  Answer: ",
    ].map { lines($0) }
    + [lines("#. Q Answer: ", between: "\n\n", opening: "Sure! Here they are:\n")] + objects
}

@Suite("Random answers in a list")
struct ListPropertyTests {
  private static let sources = ["cups", "doors", "cars", "hats"].map { "How many \($0) are there?" }
  private static let written = ["dogs", "suns", "buses", "pens"].map { "Where are the \($0)?" }
  private static let plain = ["red", "deep water", "DANGER", "12", "3.50", "Straße", "红色"]
  /// These make neither a question, nor a label, nor a second line.
  private static let punctuation = marks.unicodeScalars.map { String($0) } + markup
  private static let marks = "!\"#$%&'()*+,-./:;<=>@[\\]^_`{|}~：、“”（）→\u{301}"
  private static let markup = [
    " ", ": ", "**", "```", " -> ", " | ", "A: ", "<b>", "</b>", "[\"", "\"]", "{\"a\": ", "1. ",
  ]
  private static let traps = [
    "\n", "\n\n", "\r\n", "\u{2028}", "\n   ", "\n- ", "\n1. ", "\n2. ", "\n3) ", "\n4.", "\n5. ",
    "\n```", "?", "Answer: ", "**Answer:** ", "LONG", "N/A", "Let me know!", "\nN/A",
  ]

  private func text(of parts: [String], _ random: inout SeededRandom) -> String {
    (0...random.below(6)).map { _ in parts[random.below(parts.count)] }.joined()
  }

  /// Checks that each answer comes back unchanged or not at all, and that all come back unless the
  /// list has a trap.
  private func check(_ style: ListStyle, _ questions: [String], read: (String) -> [String?]) {
    for seed: UInt64 in 1...trials(30, of: 120) {
      var random = SeededRandom(seed: seed + 1_000 * UInt64(style.testDescription.count))
      let hasTraps = !seed.isMultiple(of: 3)
      let answers: [String] = questions.map { _ -> String in
        guard hasTraps, random.below(2) == 0 else {
          let ending = style.isStructured ? "?\n\n2. sand" : " sand"
          return trimmed(
            text(of: Self.punctuation, &random) + text(of: Self.plain, &random) + ending)
        }
        return trimmed(text(of: Self.plain + Self.punctuation + Self.traps + Self.traps, &random))
      }
      let reply = style.write(questions.indices.map { ($0 + 1, questions[$0], answers[$0]) })
      let found = read(reply)
      #expect(found.count == answers.count)
      for (answer, back) in zip(answers, found) {
        // These are also how a list repeats its numbers, or ends an item's number.
        let mayBeAskedAgain = hasTraps || answer.hasPrefix("1. ")
        let isKept = back.map { $0.utf8.elementsEqual(answer.utf8) } ?? mayBeAskedAgain
        let details: String = "seed \(seed): \(back ?? "nothing") from \(reply.debugDescription)"
        #expect(isKept, "\(details)")
      }
    }
  }

  @Test("are read back unchanged, or asked again", arguments: ListStyle.ofAnswers)
  func givenQuestions(style: ListStyle) {
    check(style, Self.sources) { answers(inList: $0, to: Self.sources, isTruncated: false) }
  }

  @Test("are read back with their questions, or asked again", arguments: ListStyle.ofPairs)
  func newQuestions(style: ListStyle) {
    check(style, Self.written) { reply in
      let read = pairs(inList: reply, like: Self.sources, isTruncated: false)
      for (pair, question) in zip(read, Self.written) where pair.answer != nil {
        #expect(pair.question == question)
      }
      return read.map(\.answer)
    }
  }

  @Test("are never shortened by the token limit", arguments: ListStyle.ofAnswers)
  func truncated(style: ListStyle) {
    let given = ["DANGER: deep water", "12 Example Road\nSampletown", "[1, 2]", "250"]
    let reply = style.write(given.indices.map { ($0 + 1, Self.sources[$0], given[$0]) })
    for length in 0...reply.count {
      let read = answers(inList: String(reply.prefix(length)), to: Self.sources, isTruncated: true)
      #expect(zip(read, given).allSatisfy { $0 == nil || $0 == $1 }, "\(length): \(read)")
    }
  }
}
