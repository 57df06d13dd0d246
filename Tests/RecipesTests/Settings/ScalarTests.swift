import ComdClients
import ComdMessages
import ComdTaskRules
import Testing

@testable import ComdSettings

@Suite("A scalar in the settings")
struct ScalarTests {
  private func settings(_ keys: String = "", set assignments: [String: String] = [:]) throws
    -> RunSettings
  {
    var given = try GivenSettings(yaml: least + keys, file: "/there/cluster.yaml")
    for (key, text) in assignments { given.set(key, to: text) }
    return try given.resolve(inputs: .unchecked).settings
  }

  private func task(_ keys: String, set assignments: [String: String] = [:]) throws -> ImageTask? {
    let text = "models: { teacher: t }\ndata: { images: i }\ntask: { \(keys) }"
    var given = try GivenSettings(yaml: text, file: "/a")
    for (key, text) in assignments { given.set(key, to: text) }
    return try given.resolve(inputs: .unchecked).settings.task?.definition
  }

  @Test("that is null leaves any key or section at its default", arguments: ["null", "NULL", "~"])
  func null(word: String) throws {
    let expected = try settings()
    let given = ["models.teacher", "models.student", "data.instructions", "data.images"]
    let keys = SettingsTable.all.map(\.info.key) + ["finetune", "task", "engine"]
    for key in keys where !given.contains(where: key.hasPrefix) {
      #expect(try settings("\(key): \(word)") == expected, "\(key)")
      #expect(try settings(set: [key: word]) == expected, "\(key)")
    }
  }

  @Test("that is null in --set removes the config file's value, or its whole section")
  func unset() throws {
    let file = "filters: { command: cat }\nfinetune: { lora: { r: 4 } }"
    #expect(try settings(file) != settings())
    #expect(
      try settings(file, set: ["filters.command": "null", "finetune.lora": "~"]) == settings())
  }

  @Test("that is null leaves out a field, but stays in extra_body")
  func fields() throws {
    let benchmarks = try settings("evaluate: [{ name: llava, path: p, limit: null }]").evaluate
    #expect(benchmarks.map(\.limit) == [nil])
    #expect(
      problems(adding: "evaluate: [{ name: llava, path: null }]").map(\.kind) == [
        .missing(allowed: "a value")
      ])
    let judge = "models.judge: { endpoint: 'http://h/v1', model: m, extra_body: { seed: ~ } }"
    #expect(try settings(judge).endpoints[.judge]?.options == #"{"seed":null}"#)
  }

  @Test("that is empty is null in a file, except for a section, and is refused in --set")
  func empty() throws {
    #expect(try settings("filters:\n  command:\n") == settings())
    #expect(try settings("finetune:\n  lora:\n").finetune.adapters != nil)
    #expect(throws: SettingsError.self) { try settings(set: ["finetune.learning_rate": ""]) }
  }

  @Test(
    "has the same value in each of YAML's spellings",
    arguments: [
      ("finetune.gradient_checkpointing", "true", ["True", "TRUE", "yes", "On"]),
      ("filters.refusal", "false", ["False", "FALSE", "no"]),
      ("filters.repetition", "false", ["False", "off"]),
      ("finetune.num_train_epochs", "10", ["10.0", "1e1", "+10", "010", "1_0"]),
      ("method.max_teacher_requests", "10000", ["1e4", "10_000", "10000.0"]),
      ("method.seed", "7", ["7.0"]), ("models.student.resolution", "512", ["512.0"]),
      ("finetune.learning_rate", "0.0001", ["1e-4", "1.0e-04", ".000_1"]),
      ("verify", "0", ["0.0"]),
    ])
  func spellings(key: String, usual: String, others: [String]) throws {
    let expected = try settings("\(key): \(usual)")
    #expect(try expected != settings())
    for text in others {
      #expect(try settings("\(key): \(text)") == expected, "\(text)")
      #expect(try settings(set: [key: text]) == expected, "\(text)")
    }
  }

  @Test(
    "is not rounded to an integer",
    arguments: ["3.5", "9007199254740993.0", ".inf", "1:30", "True"])
  func notWhole(text: String) {
    #expect(problems(adding: "method: { seed: \(text) }").map(\.key) == ["method.seed"])
  }

  @Test("stays the text that the user wrote, if its setting is a text")
  func texts() throws {
    let names = ["yes", "no", "007", "1.10", "True", "1e3", "null", "~", "2024-01-02"]
    let list = "[\(names.joined(separator: ", "))]"
    #expect(try task("prompt: p, choices: \(list)")?.choices?.names == names)
    #expect(try task("prompt: p", set: ["task.choices": list])?.choices?.names == names)
    for text in ["no", "007", "1.10", "None"] {
      #expect(try task("prompt: \(text)")?.prompt == text)
      #expect(try task("", set: ["task.prompt": text])?.prompt == text)
    }
    for null in ["'null'", #""null""#] {
      #expect(try task("prompt: \(null)")?.prompt == "null")
      #expect(try task("", set: ["task.prompt": null])?.prompt == "null")
    }
    #expect(try task("prompt: !!str null")?.prompt == "null")
    #expect(try task("", set: ["task.prompt": #""a" or "b""#])?.prompt == #""a" or "b""#)
  }
}
