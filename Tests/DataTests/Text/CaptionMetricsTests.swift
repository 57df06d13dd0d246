import ComdData
import Testing

@Suite("CIDEr and ROUGE-L")
struct CaptionMetricsTests {
  /// The texts are invented. pycocoevalcap 1.2 has computed their scores.
  private let questions: [(references: [String], answer: String, cider: Double, rougeL: Double)] = [
    (
      [
        "a brown dog runs on the wet sand", "the dog is running along a beach",
        "a dog on the sand near the sea",
      ], "A dog runs on the sand.", 2.870978, 0.835616
    ),
    (
      ["two children play with a red ball in a park"],
      "two children play with a ball a ball a ball in the sun on a warm day in a park", 0.930913,
      0.638372
    ),
    (
      ["a man in a red coat climbs a steep rock", "a climber on a rock face"], "a man climbs",
      0.53845, 0.42069
    ),
    (
      ["the the the boat", "a small boat on a lake at dawn"], "the boat on a lake", 3.178262,
      0.590799
    ),
    (["a woman reads a book"], "nothing shared", 0, 0),
  ]

  @Test("are those of the evaluation of COCO Captions")
  func parity() {
    let metrics = CaptionMetrics(references: questions.map(\.references))
    for (item, question) in questions.enumerated() {
      #expect(abs(metrics.cider(of: question.answer, to: item) - question.cider) < 1e-6)
      #expect(abs(metrics.rougeL(of: question.answer, to: item) - question.rougeL) < 1e-6)
    }
  }

  @Test("are zero if either text has no word", arguments: [("", "a cat"), ("a cat", "…")])
  func empty(answer: String, reference: String) {
    let metrics = CaptionMetrics(references: [[reference], ["a dog"]])
    #expect(metrics.cider(of: answer, to: 0) == 0 && metrics.rougeL(of: answer, to: 0) == 0)
  }
}
