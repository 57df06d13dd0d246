import Testing

@testable import ComdSharedRules

@Suite("The caption filter")
struct CaptionFilterTests {
  private func filter(_ captions: [[String]]) -> CaptionFilter {
    var filter = CaptionFilter()
    for phrases in captions { filter.add(phrases: phrases) }
    return filter
  }

  @Test("drops phrases found in fewer than three captions, and starts with the rarest")
  func byHand() {
    // dog ×4, cat ×3, owl ×2; a caption that contains dog twice counts once.
    let captions = [
      ["dog"], ["owl"], ["cat", "dog"], ["dog", "dog"], ["owl", "cat"], ["dog"], [], ["cat"],
    ]
    let selection = filter(captions).select(seed: 1)
    #expect(
      selection
        == CaptionSelection(
          taken: [2, 4, 7, 0, 3, 5], captions: 8, captionsCovered: 6, phrases: 3, phrasesKept: 2))
  }

  @Test("sorts equally frequent phrases by their text")
  func ties() {
    let captions = [["b"], ["a"], ["b"], ["a"], ["b"], ["a"]]
    #expect(filter(captions).select(seed: 1).taken == [1, 3, 5, 0, 2, 4])
  }

  @Test("subsamples a frequent phrase's captions with the seed, without duplicates")
  func subset() {
    let captions = (0..<1000).map { $0 % 2 == 0 ? ["dog"] : ["cat\($0 % 500)"] }
    let selection = filter(captions).select(seed: 1)
    #expect(selection.taken.count == 100)
    #expect(selection.taken.allSatisfy { $0 % 2 == 0 })
    #expect(Set(selection.taken).count == 100)
    #expect(filter(captions).select(seed: 1) == selection)
    #expect(filter(captions).select(seed: 2).taken != selection.taken)
  }

  @Test("keeps all captions of a phrase that has exactly the maximum number")
  func boundary() {
    #expect(
      filter(Array(repeating: ["dog"], count: 100)).select(seed: 1).taken == Array(0..<100))
    #expect(filter(Array(repeating: ["dog"], count: 101)).select(seed: 1).taken.count == 100)
  }

  @Test("stops at a limit")
  func limited() {
    let captions = [["a"], ["b"], ["a"], ["b"], ["a"], ["b"], ["b"]]
    #expect(filter(captions).select(seed: 1, limit: 4).taken == [0, 2, 4, 1])
    #expect(filter(captions).select(seed: 1, limit: 0).taken.isEmpty)
    #expect(filter([]).select(seed: 1).taken.isEmpty)
  }
}

@Suite("The built-in noun phrases")
struct NounPhraseTests {
  @Test(
    "are runs of nouns and adjectives without their determiners",
    arguments: [
      (
        "A child in a pink dress is climbing up a set of stairs in an entry way .",
        ["child", "pink dress", "set", "stairs", "entry way"]
      ),
      ("A girl going into a wooden building .", ["girl", "wooden building"]),
      (
        "A little girl climbing the stairs to her playhouse .",
        ["little girl", "stairs", "playhouse"]
      ),
      ("A black dog and a spotted dog are fighting", ["black dog", "spotted dog"]),
      ("a smiling girl on the slide", ["smiling girl", "slide"]),
      ("Two men, one woman.", ["men", "woman"]),
      ("The man's hat", ["man hat"]), ("A well-lit t-shirt", ["well-lit t-shirt"]),
      ("", []), ("...", []), ("He is running", []),
    ])
  func phrases(caption: String, expected: [String]) {
    #expect(nounPhrases(in: caption) == expected)
  }
}
