import ComdData
import ComdMessages
import Foundation
import TestSupport
import Testing

@Suite("A user's own evaluation set")
struct QuestionSetTests {
  let folder: TemporaryFolder

  init() throws { folder = try TemporaryFolder() }

  private func read(_ name: String, _ text: String) throws -> EvaluationSet {
    let file = try folder.write(name, text)
    return try readEvaluation(EvaluationFormat(of: file), at: file)
  }

  @Test("has the same references in JSON Lines, in a spreadsheet's CSV and as captions")
  func formats() throws {
    var random = SeededRandom(seed: 1)
    let words = ["a", "dog,", "\"red\"", "é", "狗", "b;c", "two\nlines", "3"]
    func quoted(_ text: String) -> String { "\"" + text.replacing("\"", with: "\"\"") + "\"" }
    for _ in 0..<10 {
      let references = (0...random.below(4)).map { _ in
        (0...random.below(3)).map { _ in
          (0...random.below(5)).map { _ in words[random.below(words.count)] }.joined(separator: " ")
        }
      }
      let lines = try references.enumerated().map { image, texts in
        let list = String(decoding: try JSONEncoder().encode(texts), as: UTF8.self)
        return #"{"image": "\#(image).jpg", "question": "What?", "answers": \#(list)}"# + "\n"
      }
      // The rows of an image do not follow each other.
      let rows = (0..<3).flatMap { position in
        references.indices.filter { position < references[$0].count }
          .map { "\($0).jpg,\(quoted(references[$0][position]))" }
      }
      let sets = [
        try read("q.jsonl", lines.joined()),
        try read(
          "q.csv", "\u{FEFF}Question,Image,Answer\r\n" + rows.map { "What?,\($0)\r\n" }.joined()),
        try read("captions.txt", "image,caption\n" + rows.joined(separator: "\n")),
      ]
      for set in sets {
        #expect(set.items.map(\.expected.references) == references)
        #expect(set.items.map(\.images) == references.indices.map { ["\($0).jpg"] })
      }
    }
  }

  @Test("of COCO's captions takes COCO's results, and the output of `comd predict`")
  func coco() throws {
    let set = try read(
      "captions_val.json",
      """
      {"images": [{"id": 7, "file_name": "a.jpg"}, {"id": 9, "file_name": "b.jpg"}],
       "annotations": [{"image_id": 7, "id": 1, "caption": "A dog."},
         {"image_id": 9, "id": 2, "caption": "A cat."},
         {"image_id": 7, "id": 3, "caption": "A pup."}]}
      """)
    #expect(set.items.map(\.expected) == [.like(["A dog.", "A pup."]), .like(["A cat."])])
    func keys(_ text: String) throws -> [String?] {
      set.keys(in: try readAnswers(folder.write("p.json", text)))
    }
    #expect(try keys(#"[{"image_id": 9, "caption": "x"}]"#) == [nil, "9"])
    #expect(
      try keys(#"{"image": "a.jpg", "answer": "x"} {"image": "b.jpg", "answer": null}"#)
        == ["a.jpg", nil])
  }

  @Test("does not give one answer about an image to several questions")
  func ambiguousImage() throws {
    let set = try read("q.csv", "image,question,answer\na.jpg,Who?,x\na.jpg,Where?,y\n")
    #expect(set.keys(in: ["a.jpg": "x"]) == [nil, nil])
  }

  @Test(
    "is refused at the record whose references are missing, no texts, or too many",
    arguments: ["[]", #"["a", " "]"#, #"[{"answer": "a"}]"#, "\(Array(0...100))"])
  func invalid(list: String) {
    let lines = [#"["a"]"#, list].map { #"{"question": "?", "answer": \#($0)}"# + "\n" }
    let error = #expect(throws: DataProblem.self) { try read("q.jsonl", lines.joined()) }
    #expect(error?.line == 2)
  }
}
