import Foundation
import TestSupport
import Testing

@Suite("The table of limits")
struct LimitsPageTests {
  /// The start of a row's description, a source file, and the constants that the row states.
  private static let rows: [(row: String, file: String, constants: [String])] = [
    ("a JSON record, a row", "RecordLimit", ["bytes"]),
    ("values in a JSON record", "JSONParser", ["valuesMax"]),
    ("text of a record", "RecordLimit", ["textBytes"]),
    ("messages in a record", "RecordLimit", ["messages"]),
    ("parts of those messages", "RecordLimit", ["parts"]),
    ("images in a record", "RecordLimit", ["images"]),
    ("the path of an image", "RecordLimit", ["pathBytes"]),
    ("combining marks", "CombiningMarks", ["marksMax"]),
    ("ScienceQA's", "JSONParser", ["tableValuesMax"]),
    ("arrays in a JSON object", "JSONRecords", ["leadingArraysMax"]),
    ("a row of a CSV file", "RecordLimit", ["rowBytes"]),
    ("columns of a CSV file", "RecordLimit", ["columns"]),
    ("rows up to the header", "CSVRecords", ["headerRowsMax"]),
    ("text of a prompt", "PromptEncoder", ["textBytesPerTokenMax"]),
    ("a file in the folder `prompts`", "LoadPrompts", ["promptBytesMax"]),
    ("an image file", "ImageFiles", ["fileBytesMax"]),
    ("pixels of an image", "Image", ["pixelsMax"]),
    ("aspect ratio", "FileDigestCache", ["aspectMax"]),
    ("an image that Python", "StandardStreams", ["imageBytesMax", "headerBytesMax"]),
    ("the name of a choice", "Choices", ["nameBytesMax"]),
    ("the file of `--choices-file`", "NameFile", ["bytesMax"]),
    ("classes of a classifier", "ClassHeads", ["classesMax"]),
    ("a student's `comd_task.json`", "TaskCard", ["fileBytesMax", "promptBytesMax"]),
    ("a schema's file", "Validation", ["fileBytesMax"]),
    ("a schema's file", "SchemaReading", ["documentBytesMax"]),
    ("subschemas", "SchemaReading", ["itemsMax"]),
    ("nesting of subschemas", "JSONSchema", ["depthMax"]),
    ("keywords in a subschema", "SchemaReading", ["keywordsMax"]),
    ("the shortest document", "SchemaReading", ["bytesMax"]),
    ("the values of all enums", "SchemaReading", ["literalBytesMax"]),
    ("a config file, also", "YAMLLimits", ["bytesMax"]),
    ("keys and values in a config file", "YAMLLimits", ["nodesMax"]),
    ("nesting of a config file", "YAMLLimits", ["depthMax", "tagDirectivesMax"]),
    ("a file with an API key", "EndpointSettings", ["keyBytesMax"]),
    ("workers that", "Run", ["workersMax"]),
    ("a line that", "FilterCommand", ["lineBytesMax"]),
    ("a reply", "HTTPClient", ["replyBytesMax"]),
    ("redirects", "HTTPClient", ["redirectionsMax"]),
    ("a request body |", "ChatServer", ["requestBytesMax"]),
    ("members of an object", "RequestObject", ["membersMax"]),
    ("texts and images", "RequestReading", ["partsMax"]),
    ("stop strings", "RequestReading", ["stopsMax", "stopBytesMax"]),
    ("the request line", "HTTPRules", ["headBytesMax", "headersMax"]),
    ("requests that wait", "HTTPRules", ["pipelinedMax"]),
    ("a tokenizer's file", "TokenizerReading", ["fileBytesMax"]),
    ("a safetensors header", "Safetensors", ["headerBytesMax"]),
    ("keys or tensors", "GGUFFile", ["itemsMax"]),
    ("files in a model's folder", "ModelManifest", ["filesMax", "pathBytesMax"]),
    ("a token's ID", "Vocabulary", ["idMax"]),
    ("stages of", "TokenizerReading", ["stagesMax", "patternBytesMax", "growthMax"]),
    ("tiles into which", "ImageProcessorConfig", ["tilesMax"]),
    ("pixels that a processor", "ImageProcessorLimits", ["outputPixelsMax"]),
    ("patches in one tile", "ImageProcessorLimits", ["tilePatchesMax", "patchesMax"]),
    ("a message between", "WireLimits", ["messageBytesMax", "textBytesMax"]),
    ("parts of a prompt", "WireLimits", ["partsMax"]),
    ("a shard of gradients", "WireLimits", ["tensorBytesMax"]),
    ("workers in a training run", "WireLimits", ["membersMax"]),
  ]

  /// The numbers in a cell such as `16 KiB, 1,000 headers`.
  private func figures(in cell: Substring) -> [Int] {
    let shifts: [Substring?: Int] = ["K": 10, "M": 20, "G": 30, "T": 40]
    return cell.matches(of: /([0-9]+(?:,[0-9]{3})*)(?: ([KMGT])iB)?/).compactMap { match in
      Int(match.1.filter(\.isNumber)).map { $0 << (shifts[match.2] ?? 0) }
    }
  }

  /// The value of a constant that is declared as a number, such as `64 << 20`.
  private func value(of name: String, in code: String) throws -> Int? {
    let declaration = #"(?:let|var) \#(name)(?:: \w+)? = (?:Self\(\s*most: )?"#
    let pattern = try Regex(declaration + "([0-9_]+)(?: << ([0-9]+))?")
    guard let match = code.firstMatch(of: pattern) else { return nil }
    let shift = match[2].substring.flatMap { Int($0) } ?? 0
    return match[1].substring.flatMap { Int($0.filter(\.isNumber)) }.map { $0 << shift }
  }

  @Test("states the values of the constants")
  func constants() throws {
    let page = try String(contentsOf: repository.appending(path: "docs/limits.md"), encoding: .utf8)
    let lines = page.split(separator: "\n")
    let sources = try TidyTests.files("Sources", endings: Self.rows.map { "/\($0.file).swift" })
    for (row, file, constants) in Self.rows {
      let line = try #require(lines.first { $0.contains("| \(row)") }, "no row for \(row)")
      let cell = try #require(line.split(separator: "|").dropLast().last)
      let code = sources.filter { $0.path.hasSuffix("/\(file).swift") }.flatMap(\.lines)
        .joined(separator: "\n")
      for name in constants {
        let limit = try #require(try value(of: name, in: code), "\(file).swift lacks \(name)")
        #expect(figures(in: cell).contains(limit), "\(row): \(name) is \(limit)")
      }
    }
  }
}
