import ComdBlobStore
import ComdData
import ComdMessages
import Foundation
import TestSupport
import Testing

@testable import Comd

extension TaskTrial {
  fileprivate static let task = [
    "--prompt", "what covers the ground ?", "--choices", "sand,water,grass,stars",
  ]

  /// Runs a command in the trial's folder, where its relative paths start.
  ///
  /// - Parameter status: nil for any failure.
  @discardableResult
  fileprivate func inFolder(_ arguments: [String], status: Int32? = 0) async throws -> (
    output: String, log: String
  ) {
    let process = try ComdProcess(arguments, in: folder.path, setUp: "cd '\(folder.path)'")
    let end = await process.end()
    let log = await process.said().joined(separator: "\n")
    #expect(status.map { $0 == end.status } ?? (end.status != 0), "\(log)")
    return (end.output, log)
  }

  /// Runs `comd predict` with the built-in teacher.
  @discardableResult
  fileprivate func predict(_ arguments: String..., status: Int32 = 0) async throws -> (
    output: String, log: String
  ) {
    try await inFolder(
      ["predict", Self.models + "/teacher"] + arguments + Self.task, status: status)
  }

  /// The paths of all files and links below a folder, sorted.
  fileprivate func files(in name: String) throws -> [String] {
    try FileManager.default.subpathsOfDirectory(atPath: folder.path(name))
      .filter { $0.hasSuffix(".png") }.sorted()
  }

  /// `ANSWER/IMAGE` for each line of a file of JSON Lines, sorted.
  fileprivate func sortedAsIn(_ name: String) throws -> [String] {
    try lines(name).map { "\($0["answer"] ?? "")/\($0["image"] ?? "")" }.sorted()
  }

  fileprivate func imageDigests() throws -> [String] {
    try files(in: "data/images").map { try $0 + Digest(ofFile: images + "/" + $0).hex }
  }

  fileprivate func copy(_ source: String, to name: String) throws {
    try folder.write(name, [UInt8](Data(contentsOf: URL(filePath: source))))
  }
}

@Suite("The inputs and outputs of predict and label", .timeLimit(.minutes(20)))
struct InputOutputTests {
  @Test("a CSV file has a byte order mark for Excel unless it is ASCII, and can be written again")
  func byteOrderMark() async throws {
    let trial = try await TaskTrial(images: 2)
    func start() async throws -> [UInt8] {
      try await trial.predict(trial.images, "--out", "answers.csv")
      return Array(try Data(contentsOf: URL(filePath: trial.folder.path("answers.csv"))).prefix(8))
    }
    #expect(try await start() == Array("image,an".utf8))
    let name = try #require(try FileManager.default.contentsOfDirectory(atPath: trial.images).min())
    try FileManager.default.moveItem(
      atPath: trial.images + "/" + name, toPath: trial.images + "/Wüste.png")
    for _ in 0..<2 { #expect(try await start() == Array("\u{FEFF}image".utf8)) }
  }

  @Test("predict writes the same answers in all four formats, and leaves the images as they are")
  func formats() async throws {
    let trial = try await TaskTrial(images: 12)
    let before = try trial.imageDigests()
    try await trial.predict(trial.images, "--out", "answers.jsonl")
    let expected = try trial.sortedAsIn("answers.jsonl")

    let converted = try await trial.predict(trial.images, "--out", "answers.csv")
    #expect(converted.log.contains("already has 12"))
    let rows = try trial.text("answers.csv").split(separator: "\n").map {
      $0.replacing("\"", with: "").split(separator: ",")
    }
    #expect(rows[0] == ["image", "answer", "confidence", "source", "note"])
    #expect(rows.dropFirst().map { "\($0[1])/\($0[0])" }.sorted() == expected)
    let confidences = try trial.lines("answers.jsonl").map { $0["confidence"] as? Double }
    #expect(rows.dropFirst().map { Double($0[2]) } == confidences)

    for format in ["links", "copies"] {
      try await trial.predict(trial.images, "--out", format + "/", "--format", format)
      #expect(try trial.files(in: format) == expected)
      for entry in expected {
        let path = trial.folder.path(format + "/" + entry)
        let target = try? FileManager.default.destinationOfSymbolicLink(atPath: path)
        #expect((target != nil) == (format == "links"))
        let original = trial.images + entry.drop { $0 != "/" }
        #expect(try Digest(ofFile: path) == Digest(ofFile: original))
      }
    }
    #expect(try trial.imageDigests() == before)
  }

  @Test("label takes the same option")
  func label() async throws {
    let trial = try await TaskTrial(images: 70)
    let teacher = TaskTrial.models + "/teacher"
    let label =
      ["label", "--teacher", teacher, "--student", teacher + ":16", "--images", trial.images]
      + TaskTrial.task + ["--dir", "run"]
    try await trial.inFolder(label + ["--out", "answers.jsonl"])
    try await trial.inFolder(label + ["--out", "sorted", "--format", "links"])
    #expect(try trial.files(in: "sorted") == trial.sortedAsIn("answers.jsonl"))
    #expect(try trial.files(in: "sorted").count == 70)
    let refused = try await trial.predict(
      trial.images, "--out", "sorted", "--format", "links", status: 2)
    #expect(refused.log.contains("is not from this command"))
  }

  @Test("class folders follow changed answers, keep a last copy, and are not replaced once edited")
  func rerun() async throws {
    let trial = try await TaskTrial(images: 12)
    try await trial.predict(trial.images, "--out", "sorted", "--format", "copies")
    let first = try trial.files(in: "sorted")
    let replaced = try #require(first.first).split(separator: "/")
    let deleted = try #require(first.last).split(separator: "/")
    try #require(replaced[0] != deleted[0])
    let source = trial.images + "/" + deleted[1]
    try trial.copy(source, to: "data/images/" + replaced[1])
    try FileManager.default.removeItem(atPath: source)
    try trial.folder.write("sorted/.DS_Store", "")

    let second = try await trial.predict(trial.images, "--out", "sorted", "--format", "copies")
    // The deleted image has only moved, but the replaced one is now left only as its copy.
    let expected = (first.dropLast() + ["\(deleted[0])/\(replaced[1])"]).sorted()
    #expect(try trial.files(in: "sorted") == expected)
    #expect(second.log.contains("1 earlier copies are kept"))

    try FileManager.default.moveItem(
      atPath: trial.folder.path("sorted/" + expected[0]), toPath: trial.folder.path("sorted/a.png"))
    let edited = try trial.files(in: "sorted")
    let refused = try await trial.predict(
      trial.images, "--out", "sorted", "--format", "copies", status: 2)
    #expect(refused.log.contains("has been edited"))
    #expect(try trial.files(in: "sorted") == edited)
  }

  @Test("copies lose no image: not to a reused name, a damaged original, a link, or a kill")
  func lastCopies() async throws {
    let trial = try await TaskTrial(images: 12)
    try await trial.predict(trial.images, "--out", "all.jsonl")
    let byClass = Dictionary(grouping: try trial.sortedAsIn("all.jsonl")) { $0.prefix(3) }
    let alike = try #require(byClass.values.first { $0.count >= 3 }).prefix(3).map {
      trial.images + $0.drop { $0 != "/" }
    }
    func contents() throws -> [String] {
      try trial.files(in: "sorted").map {
        try Digest(ofFile: trial.folder.path("sorted/" + $0)).hex
      }
      .sorted()
    }
    let expected = try alike.map { try Digest(ofFile: $0).hex }.sorted()
    try trial.copy(alike[0], to: "card/a.png")
    try trial.copy(alike[1], to: "card/b.png")
    try await trial.predict("card", "--out", "sorted", "--format", "copies")

    try trial.copy(alike[2], to: "card/a.png")
    try trial.folder.write("card/b.png", "")
    try FileManager.default.moveItem(
      atPath: trial.folder.path("sorted"), toPath: trial.folder.path("sorted.comd-earlier"))
    try await trial.predict("card", "--out", "sorted", "--format", "copies")
    #expect(try contents() == expected)

    let copy = try #require(trial.files(in: "sorted").first { $0.hasSuffix("/a.png") })
    try FileManager.default.removeItem(atPath: trial.folder.path("card/a.png"))
    symlink(trial.folder.path("sorted/" + copy), trial.folder.path("card/a.png"))
    for (format, reason) in ["copies": "is a link into --out", "links": "has copies"] {
      let refused = try await trial.predict(
        "card", "--out", "sorted", "--format", format, status: 2)
      #expect(refused.log.contains(reason))
    }
    #expect(try contents() == expected)
  }

  @Test("copies tell apart images of equal name, size and time, and keep the folder private")
  func sameSignature() throws {
    let folder = try TemporaryFolder()
    // The longest name that a file can have leaves no room for a digest.
    let name = String(repeating: "a", count: 251) + ".png"
    func sort(_ content: UInt8?) throws -> [Data] {
      let image = folder.path("card/" + name)
      try? FileManager.default.removeItem(atPath: image)
      if let content {
        try folder.write("card/" + name, [content])
        utimes(image, [timeval(), timeval()])
      } else {
        try folder.write("card/\(name)/other", [0])
      }
      let output = try AnswerOutput(
        folder.path("sorted"), .copies, of: .predict,
        images: ImageInputs(folder: folder.path("card")), choices: ["x"])
      try output.replace(Reporter { _ in }) { append in
        try append(AnswerLine(image: name, answer: "x", source: .student))
      }
      return try FileManager.default.contentsOfDirectory(atPath: folder.path("sorted/x")).map {
        try Data(contentsOf: URL(filePath: folder.path("sorted/x/" + $0)))
      }
    }
    #expect(try sort(1) == [Data([1])])
    chmod(folder.path("sorted"), 0o700)
    #expect(try Set(sort(2)) == [Data([1]), Data([2])])
    #expect(try Set(sort(nil)) == [Data([1]), Data([2])])
    let attributes = try FileManager.default.attributesOfItem(atPath: folder.path("sorted"))
    #expect((attributes[.posixPermissions] as? NSNumber)?.intValue == 0o700)
  }

  @Test(
    "a folder of images is left alone if it has a name that comd uses for its own",
    arguments: ["sorted.comd-partial", "sorted.comd-earlier"])
  func temporaryName(name: String) async throws {
    let trial = try await TaskTrial(images: 2)
    try FileManager.default.moveItem(atPath: trial.images, toPath: trial.folder.path(name))
    let refused = try await trial.predict(name, "--out", "sorted", "--format", "links", status: 2)
    #expect(refused.log.contains("overlaps with"))
    #expect(try trial.files(in: name).count == 2)
  }

  @Test("class folders do not replace the current directory")
  func currentDirectory() async throws {
    let trial = try await TaskTrial(images: 2)
    let empty = try TemporaryFolder()
    let arguments = ["predict", TaskTrial.models + "/teacher", trial.images] + TaskTrial.task
    let process = try ComdProcess(
      arguments + ["--out", ".", "--format", "links"], in: trial.folder.path,
      setUp: "cd '\(empty.path)'")
    #expect(await process.end().status == 2)
    #expect(await process.said().joined().contains("the current directory"))
  }

  @Test("an ONNX file is not taken for a model, and a model is not exported under another name")
  func onnxNames() async throws {
    let trial = try await TaskTrial(images: 2)
    try trial.folder.write("student.onnx", "")
    #expect(
      try await trial.inFolder(["serve", "student.onnx"], status: nil).log.contains("comd.load"))
    let export = ["export", TaskTrial.models + "/student", "--out", "student.gguf"]
    #expect(try await trial.inFolder(export, status: nil).log.contains("end --out in .onnx"))
  }

  @Test("an edited line of predictions cannot place a file outside of the class folders")
  func editedLines() throws {
    let folder = try TemporaryFolder()
    try folder.write("in/photos/a.png", [1])
    try folder.write("in/secret.png", [2])
    let output = try AnswerOutput(
      folder.path("sorted"), .copies, of: .predict,
      images: ImageInputs(folder: folder.path("in/photos")),
      choices: ["..", "a/b"])
    try output.replace(Reporter { _ in }) { append in
      for (image, answer) in [
        ("a.png", ".."), ("a.png", "a/b"), ("a.png", "../x"), ("../secret.png", "a/b"),
      ] {
        try append(AnswerLine(image: image, answer: .string(answer), source: .student))
      }
    }
    let files = try FileManager.default.subpathsOfDirectory(atPath: folder.path(""))
    #expect(
      files.filter { $0.hasSuffix(".png") && !$0.hasPrefix("in/") }.sorted()
        == ["sorted/%2E./a.png", "sorted/a%2Fb/a.png"])
    try folder.write("labels/a%2Fb/a.png", [0x89] + Array("PNG\r\n\u{1a}\n".utf8))
    let labels = readLabels(folder.path("labels")) { $0 == "a/b" }
    #expect(try labels.map { try $0.get().label } == ["a/b"])
  }

  @Test("predict takes files and folders, and names images below their common folder")
  func inputs() async throws {
    let trial = try await TaskTrial(images: 4)
    let sources = try trial.files(in: "data/images").map { trial.images + "/" + $0 }
    let names = ["jan/a.png", "feb/a.png", "mar/b.png", "mar/c.png"]
    for (source, name) in zip(sources, names) { try trial.copy(source, to: "year/" + name) }
    try trial.folder.write("year/mar/notes.txt", "no image")
    func images() throws -> [String?] { try trial.lines("a.jsonl").map { $0["image"] as? String } }

    let first = try await trial.predict(
      "year/jan", "year/feb/", "year/jan/a.png", "year/mar/b.png", "year/mar/notes.txt", "--out",
      "a.jsonl")
    #expect(try images() == ["feb/a.png", "jan/a.png", "mar/b.png"])
    #expect(first.log.contains("wrote 3 answers") && first.log.contains("notes.txt"))

    // A copy of an image that is not among the inputs has not been moved.
    try trial.copy(sources[0], to: "year/mar/d.png")
    let second = try await trial.predict("year/feb", "year/mar", "--out", "a.jsonl")
    #expect(try images() == ["feb/a.png", "jan/a.png", "mar/b.png", "mar/c.png", "mar/d.png"])
    #expect(!second.log.contains("no longer"))

    let printed = try await trial.predict("year/mar/b.png")
    let line = try #require(trial.text("a.jsonl").split(separator: "\n").dropFirst(2).first)
    #expect(printed.output == line.replacing("mar/", with: "") + "\n")

    // The line about an earlier input goes when its image is replaced.
    try trial.copy(sources[1], to: "year/jan/a.png")
    try await trial.predict("year/feb", "year/mar", "--out", "a.jsonl")
    #expect(try images() == ["feb/a.png", "mar/b.png", "mar/c.png", "mar/d.png"])

    let lookalikes = ["e\u{301}.png", "\u{e9}.png"]
    for (source, name) in zip(sources, lookalikes) { try trial.copy(source, to: name) }
    let both = try await trial.predict(lookalikes[0], lookalikes[1])
    #expect(both.output.split(separator: "\n").count == 2)
  }

  @Test(
    "a mistake is refused with its remedy, before anything is predicted",
    arguments: [
      ("data/images", "pass --out"),
      ("data/images missing.png --out a.csv", "no file or folder 'missing.png'"),
      ("data/images --out -", "such as answers.csv"),
      ("data/images --out a.xlsx", "end the name in .jsonl or .csv"),
      ("data/images --out a.csv --format links", "but --format is links"),
      ("data/images --out a --format zip", "'jsonl', 'csv', 'links' or 'copies'"),
      ("data/images --out sorted/", "--format links"),
      ("data/images --out data/images/sorted --format links", "overlaps with"),
      ("data/images --out data --format copies", "overlaps with"),
      ("data/images --out mine --format links", "is not from this command"),
      ("data/images --out mine/notes.txt --format links", "is a file"),
      ("data/images --out mine/notes.txt --format csv", "is not from this command"),
      ("data/images --out mine/own --format links", "own.settings is not comd's"),
      ("mine/notes.txt", "not an image"),
    ])
  func mistakes(arguments: String, remedy: String) async throws {
    let trial = try await TaskTrial(images: 2)
    for name in ["notes.txt", "own.settings"] { try trial.folder.write("mine/" + name, "mine") }
    let command = ["predict", TaskTrial.models + "/teacher"] + TaskTrial.task
    let words = arguments.split(separator: " ").map(String.init)
    let log = try await trial.inFolder(command + words, status: nil).log
    #expect(log.contains(remedy) && !log.contains("wrote"), "\(log)")
    #expect(try trial.text("mine/notes.txt") == "mine")
  }

  @Test("class folders are refused for a task without choices")
  func freeText() async throws {
    let trial = try await TaskTrial(images: 2)
    let refused = try await trial.comd(
      "predict", TaskTrial.models + "/teacher", trial.images, "--prompt", "describe the image",
      "--out", trial.folder.path("sorted"), "--format", "links", status: 2)
    #expect(refused.log.contains("need a task with --choices"))
  }
}
