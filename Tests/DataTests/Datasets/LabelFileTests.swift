import ComdData
import ComdMessages
import Foundation
import TestSupport
import Testing

@Suite("Labels")
struct LabelFileTests {
  private let folder: TemporaryFolder

  init() throws { folder = try TemporaryFolder() }

  private func labels(_ path: String) throws -> [String] {
    try readLabels(path).map { try $0.get() }.map {
      "\($0.image.replacing(folder.path, with: "")) \($0.label)"
        + ($0.source == .human ? "" : " (\($0.source))")
    }
  }

  @Test("are read from a table, without its rows that have none")
  func table() throws {
    let text = "Image;teacher;label\r\na.png;dog;cat\r\nb.png;dog;\r\n"
    #expect(try labels(folder.write("labels.csv", text)) == ["a.png cat"])
  }

  @Test("are read from predictions, with who gave them; an added label overrides the answer")
  func predictions() throws {
    let text = """
      {"image": "a", "answer": "cat", "source": "student"}
      {"image": "b", "answer": "cat", "source": "student", "label": "dog"}
      {"image": "c", "answer": {"legs": 4}, "source": "teacher"}
      {"image": "d", "label": 7}
      """
    #expect(
      try labels(folder.write("p.jsonl", text)) == [
        "a cat (student)", "b dog", #"c {"legs":4} (teacher)"#, "d 7",
      ])
  }

  @Test("are the names of class folders")
  func classFolders() throws {
    try FileManager.default.createDirectory(
      atPath: folder.path("cat/old"), withIntermediateDirectories: true)
    for name in ["cat/old/a.jpg", "b.jpg"] { try folder.write(name, jpegStart) }
    #expect(try labels(folder.path) == ["/cat/old/a.jpg cat"])
  }

  @Test("are the class folders within splits, also of a class with the name of a split")
  func splits() throws {
    for name in ["train/cat/a.jpg", "train/train/b.jpg", "train/old/c.jpg", "Valid/cat/d.jpg"] {
      try folder.write(name, jpegStart)
    }
    let found = try readLabels(folder.path) { ["cat", "train"].contains($0) }.map {
      try $0.get().label
    }
    #expect(found == ["cat", "cat", "train", "train"])
  }

  @Test("are read from Label Studio's JSON, without skipped tasks")
  func labelStudio() throws {
    let text = """
      [{"data": {"image": "/data/upload/1/a.png"}, "annotations": [
         {"result": [{"value": {"choices": ["dog"]}}]},
         {"result": [{"value": {"choices": ["cat"]}}]}]},
       {"data": {"image": "b.png"}, "annotations": [{"was_cancelled": true, "result": []}]},
       {"image": "c.png", "choice": "dog"}]
      """
    #expect(
      try labels(folder.write("export.json", text)) == ["/data/upload/1/a.png cat", "c.png dog"])
  }
}
