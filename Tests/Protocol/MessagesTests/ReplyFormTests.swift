import ComdMessages
import Testing

@Suite("A constrained reply")
struct ReplyFormTests {
  @Test("of scores allows every pair, and returns the expected value of each")
  func scores() throws {
    let form = ReplyForm.scores(lead: " ")
    let texts = try #require(form.allowedTexts)
    #expect(texts.count == 100 && texts.first == " 1 1" && texts.last == " 10 10")
    var probabilities = [Double](repeating: 0, count: 100)
    probabilities[try #require(texts.firstIndex(of: " 8 1"))] = 0.75
    probabilities[try #require(texts.firstIndex(of: " 9 10"))] = 0.25
    #expect(form.reply(probabilities).text == "8.25 3.25")
    #expect(form.reply(probabilities).scores == JudgeScores(8.25, 3.25))
    #expect(form.reply([1] + Array(repeating: 0, count: 99)).text == "1.00 1.00")
    // Rounding errors never push a score outside 1…10.
    #expect(form.reply(Array(repeating: 0, count: 99) + [1 + 1e-12]).text == "10.00 10.00")
  }

  @Test("of a preference scores each answer by the probability that it is better")
  func preference() {
    let form = ReplyForm.preference(lead: " ")
    #expect(form.allowedTexts == [" 1", " 2"])
    #expect(form.reply([0.75, 0.25]).text == "7.75 3.25")
    #expect(form.reply([0, 1]).text == "1.00 10.00")
    #expect(form.reply([0.5, 0.5]).text == "5.50 5.50")
  }

  @Test("from a list of choices is the most likely one, and the first in a tie")
  func choice() {
    let form = ReplyForm.choice(["A", "B", "C"], lead: " ")
    #expect(form.allowedTexts == [" A", " B", " C"])
    #expect(form.reply([0.25, 0.5, 0.25]).text == "B")
    #expect(form.reply([0.2, 0.4, 0.4]).text == "B")
    #expect(ReplyForm.text.allowedTexts == nil)
  }
}
