import ComdCoordinatorRuntime
import ComdSettings
import ComdTaskRules
import Foundation
import Logging
import TestSupport
import Testing

@testable import ComdData
@testable import ComdSharedSteps
@testable import ComdTask

@Suite("A table of labels")
struct LabelTableTests {
  private let folder: TemporaryFolder

  /// Files with the same number have the same content.
  init() throws {
    folder = try TemporaryFolder()
    let files: [String: UInt8] = [
      "photos/1.png": 1, "photos/2.png": 2, "photos/a/3.png": 3, "photos/b/3.png": 4,
      "photos/a/4.5.jpg": 5, "photos/6.png": 6, "photos/6.jpg": 7, "train/1.png": 8,
      "train/2.png": 2, "train/9.png": 9, "photos/000123.jpg": 10, "photos/a;-b.png": 11,
    ]
    for (name, content) in files { try folder.write(name, [content]) }
  }

  private func read(_ table: String, at name: String = "labels.csv", schema: String? = nil) throws
    -> [String: TaskSplit.Label]
  {
    let answer =
      try schema.map { "schema: \(try folder.write("schema.json", $0))" } ?? "choices: [cat, dog]"
    return try read(file: folder.write(name, table), answer: answer)
  }

  /// - Parameter answer: the key of the task that gives its type of answer.
  private func read(file path: String, answer: String) throws -> [String: TaskSplit.Label] {
    let settings = try RunSettings.parse(
      """
      models: { teacher: { path: a }, student: { path: b } }
      data: { images: photos }
      task: { prompt: Which?, \(answer), labels: "\(path)" }
      """, file: folder.path("cluster.yaml"))
    let images = folder.path("photos")
    let names = try FileManager.default.subpathsOfDirectory(atPath: images).filter {
      $0.contains(".")
    }
    let labels = TaskLabels(
      try #require(settings.task), settings, images: names.map(FileName.init),
      in: ImageFolder(images, roots: [labelFolder(path)]))
    var log = Logger(label: "labels")
    log.logLevel = .critical
    return try labels.read(reportingIn: RunFolder(path: folder.path("run")), log)
  }

  @Test(
    "is refused if one label could belong to two images",
    arguments: [
      ("train/labels.csv", "1.png"), ("train/labels.csv", "1"), ("labels.csv", "3.png"),
      ("labels.csv", "3"), ("labels.csv", "6"), ("labels.csv", "s3://bucket/3.png"),
    ])
  func ambiguous(table: String, image: String) {
    let error = #expect(throws: PreparationError.self) {
      try read("image,label\n2.png,cat\n\(image),dog\n", at: table)
    }
    #expect(error?.description.contains("\(image) could be") == true)
  }

  @Test("may name an image that has a copy beside it, or omit extensions")
  func unambiguous() throws {
    let labels = try read("id,label\n2.png,cat\n4.5,dog\nb/3,cat\n9,dog\n", at: "train/labels.csv")
    #expect(Set(labels.keys) == ["2.png", "a/4.5.jpg", "b/3.png", folder.path("train/9.png")])
  }

  @Test(
    "may be in the code page in which Excel has saved it, if its classes show which that is",
    arguments: [
      ("Wüste", [0x57, 0xfc, 0x73, 0x74, 0x65]), ("日本", [0x93, 0xfa, 0x96, 0x7b]),
      ("中国", [0xd6, 0xd0, 0xb9, 0xfa]),
    ] as [(String, [UInt8])])
  func codePage(name: String, bytes: [UInt8]) throws {
    let file = try folder.write("labels.csv", Array("image;label\r\n1.png;".utf8) + bytes)
    #expect(try read(file: file, answer: "choices: [cat, \(name)]")["1.png"]?.text == name)
    let error = #expect(throws: PreparationError.self) {
      try read(file: file, answer: "group_by: none")
    }
    #expect(error?.description.contains("CSV UTF-8") == true)
  }

  @Test("may have IDs that have lost their leading zeros")
  func numbers() throws {
    #expect(try Array(read("image_id,label\n123,cat\n").keys) == ["000123.jpg"])
    #expect(try Array(read(#"{"id": 123, "label": "cat"}"#).keys) == ["000123.jpg"])
  }

  @Test("may have IDs as pandas writes a column of floats")
  func floats() throws {
    #expect(try Array(read("id,label\n123.0,cat\n").keys) == ["000123.jpg"])
  }

  @Test("names its images by a column of file names, and not by the row numbers beside it")
  func rowNumbers() throws {
    #expect(try Array(read("id,photo,label\n123,2.png,cat\n").keys) == ["2.png"])
    #expect(try Array(read(#"{"id": 123, "photo": "2.png", "label": "cat"}"#).keys) == ["2.png"])
    #expect(try Array(read("id,url,label\n123,http://a/2.png,cat\n").keys) == ["000123.jpg"])
  }

  @Test("may name an image as comd has escaped it for spreadsheets")
  func escapedName() throws {
    let table = "image,label\n\(csvCell("a;-b.png", isPath: true)),cat\n"
    #expect(try Array(read(table).keys) == ["a;-b.png"])
  }

  private static let tags = """
    {"type": "object", "properties": {"tags": {"type": "array", "uniqueItems": true,
      "items": {"enum": ["cat", "dog", "red fox", "black, white"]}}}}
    """

  @Test(
    "may list tags in any common way",
    arguments: [
      ("cat dog", #""cat", "dog""#), ("Cat, dog", #""cat", "dog""#), ("cat", #""cat""#),
      ("cat|red fox", #""cat", "red fox""#), ("red fox", #""red fox""#),
      ("black, white;dog", #""black, white", "dog""#), ("['cat', 'dog']", #""cat", "dog""#),
      (#"[""cat"", ""dog""]"#, #""cat", "dog""#), ("[]", ""), ("cat, dog;", #""cat", "dog""#),
    ])
  func tagLists(cell: String, expected: String) throws {
    let labels = try read("image_name,tags\n1,\"\(cell)\"\n", schema: Self.tags)
    #expect(labels["1.png"]?.text == #"{"tags": [\#(expected)]}"#)
  }

  @Test("may have a list of tags in JSON, and gets the allowed tags named for an unknown one")
  func unknownTag() throws {
    let labels = try read(#"{"image": "1.png", "labels": ["dog"]}"#, schema: Self.tags)
    #expect(labels["1.png"]?.text == #"{"tags": ["dog"]}"#)
    let error = #expect(throws: (any Error).self) {
      try read("image,tags\n1.png,cat cow\n", schema: Self.tags)
    }
    let message = error.map { "\($0)" } ?? ""
    #expect(message.contains("cat cow") && message.contains("cat, dog, red fox"), "\(message)")
  }

  @Test("from `comd label` has human labels only where it says so, or one was added")
  func sources() throws {
    let written = "image,answer,source\n1.png,cat,teacher\n2.png,cat,student\n6.png,cat,human\n"
    #expect(try read(written).mapValues(\.isHuman) == ["1.png": false, "6.png": true])
    let corrected = "image,answer,source,label\n2.png,cat,student,dog\n1.png,cat,teacher,\n"
    #expect(
      try read(corrected) == [
        "1.png": .init(text: "cat", isHuman: false), "2.png": .init(text: "dog", isHuman: true),
      ])
  }
}
