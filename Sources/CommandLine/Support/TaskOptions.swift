import ArgumentParser
import Foundation
import JSON
import Schemas
import Settings
import Tasks

/// The options that define a task.
struct TaskOptions: ParsableArguments {
  @Option(help: "The prompt that is asked about every image.")
  var prompt: String?
  @Option(help: ArgumentHelp("The allowed answers, separated by commas.", valueName: "a,b,c"))
  var choices: String?
  @Option(
    help: ArgumentHelp("A JSON Schema that every answer must match.", valueName: "file"),
    completion: .file())
  var schema: String?
  @Option(
    name: .customLong("max-new-tokens"),
    help:
      "Maximum number of tokens in an answer (for a task, default: \(ImageTask.defaultMaxTokens)).")
  var maxTokens: Int?
  @Flag(inversion: .prefixedNo, help: "Correct --choices for the model's bias.")
  var calibration = true

  func validate() throws {
    if prompt?.allSatisfy(\.isWhitespace) == true { throw ValidationError("--prompt is empty.") }
    if prompt == nil, choices != nil || schema != nil {
      throw ValidationError("--choices and --schema need a --prompt.")
    }
    if choices != nil, schema != nil {
      throw ValidationError("Pass --choices or --schema, not both.")
    }
    if let schema { try requireFile("--schema", schema) }
    if let maxTokens { try require("--max-new-tokens", maxTokens, in: 1...100_000) }
  }

  /// Nil without a prompt.
  func task() throws -> ImageTask? {
    guard let prompt else { return nil }
    let names = choices?.components(separatedBy: ",").map {
      $0.trimmingCharacters(in: .whitespacesAndNewlines)
    }
    do {
      let answer: ImageTask.AnswerType =
        try names.map { .choice(try Choices($0)) } ?? schema.map { try .init(schemaFile: $0) }
        ?? .text
      return ImageTask(
        prompt: prompt, answer: answer, maxTokens: maxTokens ?? ImageTask.defaultMaxTokens)
    } catch {
      throw CommandError.usage("\(schema ?? "--choices"): \(error)")
    }
  }
}

/// The options of a teacher that is an OpenAI-compatible endpoint.
struct EndpointOptions: ParsableArguments {
  @Option(help: ArgumentHelp("The model name, if the endpoint serves several.", valueName: "name"))
  var teacherModel: String?
  @Option(
    help: ArgumentHelp("The endpoint's API key, as env:NAME or file:PATH.", valueName: "source"))
  var teacherApiKey: String?
}

/// Whether a model is given as a URL, or as the place where a secret URL is.
func isEndpoint(_ model: String) -> Bool {
  model.contains("://") || KeySource(written: model) != nil
}

/// - Throws: `CommandError.usage` with the line or the keyword that is invalid.
func readSchema(_ path: String) throws -> JSONSchema {
  guard let bytes = FileManager.default.contents(atPath: path).map([UInt8].init) else {
    throw CommandError.usage("--schema: \(path) is not a readable file")
  }
  do {
    // Some editors write a byte order mark.
    let text = Array(bytes.trimmingPrefix([0xEF, 0xBB, 0xBF]))
    return try JSONSchema(JSONParser.parse(text, .strict))
  } catch let error as JSONParser.Failure {
    let line = 1 + bytes.prefix(error.place).count { $0 == UInt8(ascii: "\n") }
    throw CommandError.usage("\(path):\(line): invalid JSON: expected \(error.expected)")
  } catch {
    throw CommandError.usage("\(path): \(error)")
  }
}
