import ArgumentParser
import ComdMessages
import ComdSharedRules
import Foundation
import TestSupport
import Testing

@testable import Comd
@testable import ComdClients
@testable import ComdSettings
@testable import CommandLineTool

extension RunCommand {
  /// The settings of a command line, with the files that it names unchecked.
  static func settings(_ arguments: [String]) throws -> RunSettings {
    let command = try parse(arguments)
    return try command.file.options(applying: command.flags.apply)
      .resolve(in: "/runs/a", inputs: .unchecked, .silent).settings
  }
}

@Suite("The flags of settings")
struct SettingFlagTests {
  private let folder: TemporaryFolder
  private let model = fixture("Transformer/smolvlm")

  init() throws { folder = try TemporaryFolder() }

  /// For each flag with a value, one that is not the default: on the command line, and in YAML.
  private func values() throws -> [String: (flag: String, yaml: String)] {
    let file = try folder.write("schema.json", #"{"type": "boolean"}"#)
    let same = [
      "prompt": "Which?", "schema": file, "labels": file, "target": "0.8", "group-by": "folder",
      "pixel-range": "0-4095", "alpha": "ignore", "images": fixture("Transformer"),
      "instructions": file, "instructions-per-image": "2", "captions": file,
      "validation-size": "7", "teacher": "http://other/v1", "teacher-api-key": "env:PATH",
      "teacher-model": "other", "teacher-resolution": "64", "student": model, "resolution": "32",
      "preset": "paper", "max-teacher-requests": "50", "iterations": "3", "selection": "margin",
      "seed": "2", "max-new-tokens": "5", "learning-rate": "3e-3", "budget": "2",
      "device": "cuda:1",
    ]
    return same.mapValues { ($0, $0) }.merging([
      "choices": ("x,y", "[x, y]"), "describe": ("a=the first", "{ a: the first }"),
      "teacher-price": ("3,4", "{ input: 3, output: 4 }"),
      "teacher-extra-body": (#"{"seed": null, "n": 1}"#, "{ seed: null, n: 1 }"),
    ]) { $1 }
  }

  /// The keys of a run that has the setting.
  private func keys(around setting: SettingInfo) -> [String: String] {
    var keys = ["data.images": folder.path]
    switch setting.flag?.name {
    case "teacher": keys["models.teacher"] = model
    case _:
      keys["models.teacher.endpoint"] = "http://host/v1"
      keys["models.teacher.model"] = "m"
      keys["models.teacher.price"] = "{ input: 1, output: 2 }"
    }
    if setting.flag?.group == .instructions {
      keys["models.student"] = model
    } else {
      keys["task.prompt"] = "What?"
    }
    if setting.flag?.name == "describe" { keys["task.choices"] = "[a, b]" }
    return keys
  }

  /// Writes a config file with nested sections.
  private func config(_ keys: [String: String]) throws -> [String] {
    let text = yamlText(of: keys.map { YAMLLine(key: $0.key, value: $0.value) })
    return ["--config", try folder.write(UUID().uuidString + ".yaml", text)]
  }

  /// Does not read models or ask endpoints, which the flags have no part in.
  private func settings(_ arguments: [String]) throws -> RunSettings {
    let command = try RunCommand.parse(arguments)
    return try command.file.options(applying: command.flags.apply).given
      .resolve(inputs: .unchecked, environment: RunEnvironment(folder: "/runs/a")).settings
  }

  @Test(
    "each give the same settings as their key, in a config file or with --set",
    arguments: SettingsTable.flags.map(\.key))
  func sameAsKey(key: String) throws {
    let setting = try #require(SettingsTable.flags.first { $0.key == key })
    let name = try #require(setting.flag?.name)
    let flag: [String]
    let yaml: String
    if setting.form == .boolean {
      let isOn = setting.constantDefault == "false"
      flag = [(isOn ? "--" : "--no-") + name]
      yaml = "\(isOn)"
    } else {
      let value = try #require(try values()[name], "add a value for --\(name)")
      flag = ["--" + name, value.flag]
      yaml = value.yaml
    }
    let others = keys(around: setting)
    let expected = try settings(config(others.merging([key: yaml]) { $1 }))
    #expect(try settings(config(others)) != expected)
    #expect(try settings(config(others) + flag) == expected)
    #expect(try settings(config(others) + ["--set", "\(key)=\(yaml)"]) == expected)
  }

  @Test(
    "mean the same run with an empty config file as without one",
    arguments: [[], ["--prompt", "What?"], ["--prompt", "What?", "--choices", "a,b"]])
  func emptyFile(task: [String]) throws {
    let student = task.contains("--choices") ? [] : ["--student", model]
    let flags = ["--teacher", model, "--images", folder.path] + student + task
    let settings = try RunCommand.settings(flags)
    #expect(try RunCommand.settings(flags + ["--config", folder.write("a.yaml", "")]) == settings)
    #expect(settings.method.maxTeacherRequests == (task.isEmpty ? 900 : 1_000))

    // So does a file that has nothing but these values.
    var keys = ["models.teacher": model, "data.images": folder.path]
    keys["models.student"] = student.last
    keys["task.prompt"] = task.isEmpty ? nil : "What?"
    keys["task.choices"] = task.contains("--choices") ? "[a, b]" : nil
    #expect(try RunCommand.settings(config(keys)) == settings)
  }

  @Test("start a relative path at the working directory, and a config file at its own folder")
  func paths() throws {
    let file = try config(["models.teacher": "./t", "data.images": "i", "data.captions": "c"])
    let settings = try settings(file + ["--images", ".", "--set", "data.captions=other"])
    let here = FileManager.default.currentDirectoryPath
    #expect(settings.data.images == here && settings.data.captions == here + "/other")
    #expect(settings.models.teacher.path == folder.path("t"))
  }

  @Test("add to a config file's labels, whereas --set replaces them")
  func labels() throws {
    let file = try config([
      "models.teacher": "t", "data.images": "i", "task.prompt": "What?", "task.labels": "/old.csv",
    ])
    #expect(try settings(file + ["--labels", model]).task?.labels == ["/old.csv", model])
    #expect(try settings(file + ["--set", "task.labels=[/new.csv]"]).task?.labels == ["/new.csv"])
  }

  @Test("do not send a config file's API key to another teacher")
  func otherTeacher() throws {
    let file = try config([
      "models.teacher.endpoint": "http://theirs/v1", "models.teacher.model": "m",
      "models.teacher.api_key": "env:PATH", "data.images": "i",
    ])
    let other = try settings(file + ["--teacher", "http://mine/v1", "--teacher-model", "n"])
    #expect(other.endpoints[.teacher] == EndpointSettings(url: "http://mine/v1", model: "n"))
  }

  @Test("are named in errors, and so are keys that have no flag")
  func errors() throws {
    let error = #expect(throws: SettingsError.self) {
      try settings(["--teacher", model, "--target", "0.8", "--set", "finetune.bach_size=2"])
    }
    #expect(error?.problems.map(\.key) == ["data.images", "finetune.bach_size", "task.target"])
    let lines = error?.problems.map(\.description) ?? []
    #expect(lines.first?.hasPrefix("--images: missing") == true)
    #expect(lines.contains { $0.hasPrefix("finetune.bach_size: unknown key; did you mean 'batch") })
    #expect(lines.last == "--target: only for a run with --prompt")
  }
}
