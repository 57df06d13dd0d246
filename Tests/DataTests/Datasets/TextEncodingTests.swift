import ComdData
import ComdMessages
import Foundation
import TestSupport
import Testing

@Suite("The text of a file")
struct TextEncodingTests {
  let folder: TemporaryFolder

  init() throws { folder = try TemporaryFolder() }

  private func captions(
    _ bytes: some Sequence<UInt8>, _ encoding: TextEncoding = .utf8
  ) throws -> [Result<CaptionRecord, DataProblem>] {
    try Array(CaptionFile(folder.write("a", bytes), encoding: encoding))
  }

  @Test("in Latin-1 is rejected only on the line with the invalid byte")
  func latin1() throws {
    let found = try captions(
      Array("image,caption\r\n1.jpg,A dog\r\n2.jpg,\"A\ncaf".utf8) + [0xe9]
        + Array(" here\"\r\n3.jpg,A cat\r\n".utf8))
    #expect(found.map { try? $0.get().caption } == ["A dog", nil, "A cat"])
    #expect(throws: (any Error).self) { try found[1].get() }
    guard case .failure(let problem) = found[1] else { return }
    #expect(problem.record == 2 && problem.line == 4 && problem.isRecordProblem)
    #expect(problem.kind == .notText("utf-8", probably: "windows-1252"))
    #expect(problem.description.contains("iconv -f windows-1252 -t utf-8"))
    #expect(problem.description.contains("data.encoding"))
  }

  @Test("in JSON is rejected only for the affected record, with the exact line")
  func latin1JSON() throws {
    let text =
      Array("[{\"question\": \"A?\"},\n{\"question\":\n\"caf".utf8) + [0xe9, 0x22]
      + Array("},\n{\"question\": \"B?\"}]".utf8)
    let found = try Array(InstructionFile(folder.write("a.json", text)))
    #expect(found.map { try? $0.get().texts } == [["A?"], nil, ["B?"]])
    if case .failure(let problem) = found[1] {
      #expect(problem.line == 3)
      #expect(problem.kind == .notText("utf-8", probably: "windows-1252"))
    }
  }

  /// Each is the output of `iconv`. The bytes include JSON syntax, so a wrong encoding table
  /// corrupts more than one character.
  static let texts: [(TextEncoding, [UInt8], String)] = [
    (.latin1, [0x63, 0x61, 0x66, 0xe9], "café"),
    (.windows1252, [0x93, 0x80, 0x94], "“€”"),
    // The second byte of 表 is a backslash.
    (.shiftJIS, [0x95, 0x5c, 0x93, 0xfa, 0x96, 0x7b], "表日本"),
    (.gb18030, [0xd6, 0xd0, 0xb9, 0xfa], "中国"),
    (.eucKR, [0xc7, 0xd1, 0xb1, 0xdb], "한글"),
    (.big5, [0xa4, 0xa4, 0xa4, 0xe5], "中文"),
  ]

  @Test("is decoded with the configured encoding", arguments: texts)
  func named(encoding: TextEncoding, bytes: [UInt8], text: String) throws {
    let csv = Array("image,caption\n1.jpg,".utf8) + bytes + Array("\n".utf8)
    #expect(try captions(csv, encoding).map { try $0.get().caption } == [text])
    let json = Array("{\"image\": \"1.jpg\", \"caption\": \"".utf8) + bytes + Array("\"}".utf8)
    #expect(try captions(json, encoding).map { try $0.get().caption } == [text])
    // Unless the encoding is configured, none of it is used for training.
    for found in try captions(csv) { #expect(throws: DataProblem.self) { try found.get() } }
  }

  @Test("in UTF-8 is read as UTF-8 even if another encoding is configured")
  func named8() throws {
    let found = try captions("image,caption\n1.jpg,café\n".utf8, .latin1)
    #expect(try found.map { try $0.get().caption } == ["café"])
  }

  @Test("that is invalid in the configured encoding is rejected, and the next record is read")
  func undecodable() throws {
    let bytes =
      Array("image,caption\n1.jpg,".utf8) + [0x95, 0x20, 0xff] + Array("\n2.jpg,A cat\n".utf8)
    let found = try captions(bytes, .shiftJIS)
    #expect(found.map { try? $0.get().caption } == [nil, "A cat"])
    if case .failure(let problem) = found[0] {
      #expect(problem.kind == .notText("shift_jis", probably: nil))
    }
  }

  @Test("in UTF-16 is detected in both byte orders, with or without a byte order mark")
  func utf16() throws {
    // A four-byte character straddles a read boundary.
    let long = String(repeating: "ä", count: (1 << 19) - 20) + "😀"
    let text = "image\tcaption\r\n1.jpg\t\(long)\r\n2.jpg\tA dog\r\n"
    for big in [false, true] {
      let bytes = text.utf16.flatMap { unit in
        let pair = [UInt8(unit & 0xff), UInt8(unit >> 8)]
        return big ? pair.reversed() : pair
      }
      for mark in [[], big ? [0xfe, 0xff] : [0xff, 0xfe]] as [[UInt8]] {
        #expect(try captions(mark + bytes).map { try $0.get().caption } == [long, "A dog"])
      }
    }
  }

  @Test(
    "may begin with a byte order mark, in any file format",
    arguments: [
      "image,caption\n1.jpg,A dog\n", "[{\"image\": \"1.jpg\", \"caption\": \"A dog\"}]",
      "{\"image\": \"1.jpg\", \"caption\": \"A dog\"}\n",
    ])
  func mark(text: String) throws {
    let found = try captions([0xef, 0xbb, 0xbf] + Array(text.utf8))
    #expect(try found.map { [try $0.get().image, try $0.get().caption] } == [["1.jpg", "A dog"]])
  }

  @Test("must not contain NUL, which would truncate it later")
  func nul() throws {
    let found = try captions("image,caption\n1.jpg,A\0dog\n2.jpg,A cat\n".utf8)
    #expect(found.map { try? $0.get().caption } == [nil, "A cat"])
    let lines = "{\"question\": \"a\\u0000b\"}\n{\"question\": \"a\0b\"}\n{\"question\": \"c\"}\n"
    let questions = try InstructionFile(folder.write("a.jsonl", lines)).map { try? $0.get() }
    #expect(questions.map(\.?.texts) == [nil, nil, ["c"]])
  }

  @Test("must come from a regular file: a folder, pipe or device is reported without blocking")
  func noFile() throws {
    mkfifo(folder.path("pipe"), 0o600)
    for (path, word) in [
      (folder.path("pipe"), "pipe"), (folder.path, "folder"), ("/dev/zero", "device"),
      (folder.path("none"), "no such file"),
    ] {
      let found = Array(InstructionFile(path))
      #expect(found.count == 1)
      guard case .failure(let problem) = found[0], case .unreadable = problem.kind else {
        Issue.record("unreadable expected of \(path)")
        continue
      }
      #expect(!problem.isRecordProblem && problem.description.contains(word))
    }
  }

  @Test(
    "that is binary is reported with the file type and a remedy",
    arguments: [
      ("PAR1", "from_huggingface.py"), ("PK\u{3}\u{4}", "CSV"),
      ("version https://git-lfs.github.com/spec/v1\n", "git lfs pull"),
    ])
  func unsupportedFormat(start: String, remedy: String) throws {
    let found = try captions(start.utf8)
    #expect(found.count == 1)
    if case .failure(let problem) = found[0] { #expect(problem.description.contains(remedy)) }
  }
}
