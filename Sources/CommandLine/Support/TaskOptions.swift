import ArgumentParser
import Foundation
import JSON
import Schemas
import Tasks

/// The options that define a task.
struct TaskOptions: ParsableArguments {
  @Option(help: "The prompt that is asked about every image.")
  var prompt: String
  @Option(help: ArgumentHelp("The allowed answers, separated by commas.", valueName: "a,b,c"))
  var choices: String?
  @Option(
    help: ArgumentHelp("A JSON Schema that every answer must match.", valueName: "file"),
    completion: .file())
  var schema: String?

  func validate() throws {
    if prompt.allSatisfy(\.isWhitespace) { throw ValidationError("--prompt is empty.") }
    if choices != nil, schema != nil {
      throw ValidationError("Pass --choices or --schema, not both.")
    }
    if let schema { try requireFile("--schema", schema) }
  }

  func task() throws -> ImageTask {
    if let schema { return ImageTask(prompt: prompt, answer: .json(try readSchema(schema))) }
    guard let choices else { return ImageTask(prompt: prompt, answer: .text) }
    let names = choices.components(separatedBy: ",").map {
      $0.trimmingCharacters(in: .whitespacesAndNewlines)
    }
    do {
      return ImageTask(prompt: prompt, answer: .choice(try Choices(names)))
    } catch {
      throw CommandError.usage("--choices: \(error)")
    }
  }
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
