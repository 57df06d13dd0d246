import ComdSharedRules
import Foundation
import Testing

@testable import ComdMessages
@testable import ComdSettings

@Suite("The defaults of a run")
struct DefaultsTests {
  private func resolve(
    _ keys: String = "", parameters: Int = 256_000_000, teacher: Int = 7_000_000_000,
    keeping kept: ChosenDefaults = .init()
  ) throws -> ResolvedSettings {
    var environment = RunEnvironment(folder: "/runs/a")
    environment.parameterCount = { $0.hasSuffix("/t") ? teacher : parameters }
    return try GivenSettings(
      yaml: "models: { teacher: t }\ndata: { images: i }\n" + keys, file: "/a"
    )
    .resolve(inputs: .unchecked, environment: environment, keeping: kept)
  }

  @Test(
    "are those of single answers wherever lists are not used",
    arguments: [
      "method: { answers_per_request: 1 }", "method: { preset: small-teacher }",
      "filters: { confidence: 0.5 }",
    ])
  func singleAnswers(keys: String) throws {
    let settings = try resolve(keys).settings
    #expect(settings.method.answersPerRequest == 1 && settings.method.maxTeacherRequests == 2_000)
    #expect(settings.finetune.batch == 4 && settings.finetune.epochs == 2)
  }

  @Test("have the prompts for a small teacher, unless the run has started with others")
  func smallTeacher() throws {
    let small = 500_000_000
    let method = try resolve(teacher: small).settings.method
    #expect(method.preset == .smallTeacher && method.answersPerRequest == 1)
    let given = try resolve("method: { preset: standard }", teacher: small)
    let started = try resolve(teacher: small, keeping: resolve().chosenDefaults)
    for resolved in try [given, started, resolve(), resolve(teacher: 1_000_000)] {
      #expect(resolved.settings.method.preset == .standard)
    }
  }

  @Test("are those of single answers if another model writes the questions")
  func ownAugmentor() throws {
    let yaml = "models: { teacher: t, augmentor: a }\ndata: { images: i }"
    let settings = try GivenSettings(yaml: yaml, file: "/a")
      .resolve(inputs: .unchecked, environment: RunEnvironment(folder: "/runs/a")).settings
    #expect(settings.method.answersPerRequest == 1 && settings.method.maxTeacherRequests == 2_000)
  }

  @Test(
    "let the batch grow with the samples, whatever the limit",
    arguments: [
      (10, 2, 1), (1_999, 2, 1), (2_000, 4, 2.0.squareRoot()), (16_000, 32, 2), (1_000_000, 64, 2),
    ])
  func growingBatch(samples: Int, batch: Int, factor: Double) throws {
    for limit in [900, 100_000] {
      let settings = try resolve("method: { max_teacher_requests: \(limit) }").settings
      let arguments = settings.fineTuning(samples: samples)
      #expect(arguments.batch == batch && arguments.virtualRanks == batch)
      #expect(arguments.learningRate == 5e-4 * factor && arguments.projectorLearningRate == 1e-4)
    }
  }

  @Test(
    "keep a batch that the user has tuned, and the paper's",
    arguments: [
      "finetune: { batch_size: 2 }", "finetune: { virtual_ranks: 2 }",
      "finetune: { learning_rate: 1e-4 }", "finetune: { lora: false }", "method: { preset: paper }",
    ])
  func fixedBatch(keys: String) throws {
    let settings = try resolve(keys).settings
    #expect(settings.fineTuning(samples: 1_000_000) == settings.finetune)
  }

  @Test("are one iteration with LoRA, small batches and 900 requests")
  func instructions() throws {
    let settings = try resolve().settings
    #expect(settings.method.iterations == 1 && settings.method.maxTeacherRequests == 900)
    #expect(settings.method.answersPerRequest == 15)
    #expect(settings.method.judgeAttempts == 1 && settings.minSteps.finetune == 15)
    var finetune = TrainingArguments(
      batch: 2, learningRate: 5e-4, warmupRatio: 0.05, epochs: 1, trained: .projectorAndLanguage,
      virtualRanks: 2, seed: 1)
    finetune.adapters = LoRAConfig()
    finetune.projectorLearningRate = 1e-4
    #expect(settings.finetune == finetune)
    #expect(
      settings.models.student.resolution == .auto && settings.models.teacher.resolution == .auto)
  }

  @Test(
    "leave the projector at the learning rate without replay, or if that is low",
    arguments: ["method: { replay: false }", "finetune: { learning_rate: 5e-5 }"])
  func projector(keys: String) throws {
    let finetune = try resolve(keys).settings.finetune
    #expect(finetune.adapters != nil && finetune.projectorLearningRate == nil)
  }

  @Test("leave it there in a run that has started without a rate for it")
  func keptProjector() throws {
    var earlier = ChosenDefaults()
    var present = try resolve().chosenDefaults
    earlier.keepUnset("finetune.projector_learning_rate")
    present.keepUnset("finetune.projector_learning_rate")
    let stored = try JSONDecoder().decode(ChosenDefaults.self, from: JSONEncoder().encode(earlier))
    #expect(try resolve(keeping: stored).settings.finetune.projectorLearningRate == nil)
    #expect(try resolve(keeping: present).settings.finetune.projectorLearningRate == 1e-4)
  }

  @Test("are the paper's hyperparameters, without a request limit, under its preset")
  func paper() throws {
    let settings = try resolve("method: { preset: paper }").settings
    #expect(settings.method.iterations == 4 && settings.method.maxTeacherRequests == nil)
    #expect(settings.method.threshold == 0.33 && settings.method.temperature == 0.5)
    #expect(
      settings.pretrain == TrainingArguments(learningRate: 2e-3, trained: .projector, seed: 1))
    let finetune = TrainingArguments(
      batch: 16, learningRate: 2e-5, warmupRatio: 0.03, epochs: 1, trained: .projectorAndLanguage,
      virtualRanks: 16, seed: 1)
    #expect(settings.finetune == finetune && settings.models.student.resolution == .original)

    // A key overrides the preset, and a limit does not bring back the other defaults.
    let limited = try resolve("method: { preset: paper, max_teacher_requests: 500 }").settings
    #expect(limited.method.maxTeacherRequests == 500 && limited.finetune == finetune)
  }

  @Test("of a task have LoRA only for a large student, at the same learning rate")
  func task() throws {
    var finetune = TrainingArguments(
      batch: 8, learningRate: 1e-3, warmupRatio: 0.05, trained: .projectorAndLanguage,
      virtualRanks: 4, seed: 1)
    finetune.stopsEarly = true
    finetune.savesBF16 = true
    let small = try resolve("task: { prompt: Why? }", parameters: 99_999_999).settings
    #expect(small.finetune == finetune && small.method.maxTeacherRequests == 1_000)
    #expect(small.minSteps == MinSteps(pretrain: 150, finetune: 150))
    finetune.adapters = LoRAConfig()
    finetune.projectorLearningRate = 1e-4
    #expect(try resolve("task: { prompt: Why? }").settings.finetune == finetune)
  }

  @Test(
    "of a task have LoRA unless something else is asked for, also when they are written again",
    arguments: [
      ("finetune: { lora: { r: 4 } }", true), ("finetune: { lora: false }", false),
      ("finetune: { trainable: all, early_stopping: false }", false),
      (#"engine: { train: "x {model} {data} {out}" }"#, false),
    ])
  func lora(keys: String, usesLoRA: Bool) throws {
    let settings = try resolve("task: { prompt: Why? }\n" + keys).settings
    #expect((settings.finetune.adapters != nil) == usesLoRA)
    #expect(settings.finetune.learningRate == (usesLoRA ? 1e-3 : 5e-5))
    #expect(try RunSettings.parse(settings.redacted, file: "/b.yaml").finetune == settings.finetune)
  }

  @Test(
    "stay as a run chose them, when its limit changes and its student cannot be read",
    arguments: [("2000", "none"), ("none", "2000")])
  func kept(first: String, second: String) throws {
    let started = try resolve("method: { max_teacher_requests: \(first) }")
    let stored = try JSONEncoder().encode(started.chosenDefaults)
    let keys = "method: { max_teacher_requests: \(second) }"
    let resumed = try resolve(
      keys, parameters: 0, keeping: JSONDecoder().decode(ChosenDefaults.self, from: stored))
    #expect(resumed.settings.pinnedValues == started.settings.pinnedValues)
    #expect(resumed.settings.method.maxTeacherRequests == Int(second))
    #expect(try resolve(keys).settings.pinnedValues != started.settings.pinnedValues)
  }

  @Test("ask no endpoint for settings that are refused anyway")
  func invalid() throws {
    var environment = RunEnvironment()
    environment.servedModel = { _ in
      Issue.record("the endpoint was asked")
      return nil
    }
    let text = "models: { teacher: 'http://h/v1' }\ndata: { images: i }\nverify: 7"
    #expect(throws: SettingsError.self) {
      try GivenSettings(yaml: text, file: "/a").resolve(
        inputs: .unchecked, environment: environment)
    }
  }
}

@Suite("The table of settings")
struct SettingsTableTests {
  @Test("has each key and each flag once")
  func unique() {
    let keys = SettingsTable.all.map(\.info.key)
    let flags = SettingsTable.flags.compactMap(\.flag?.name)
    #expect(Set(keys).count == keys.count && Set(flags).count == flags.count)
  }

  @Test("has every key that its texts refer to")
  func references() {
    let infos = SettingsTable.all.map(\.info)
    let scopes = infos.flatMap(\.scopes)
    let messages = infos.map(\.help) + infos.compactMap(\.defaultRule) + scopes.map(\.runs)
    for case .key(let key) in messages.flatMap(\.parts) {
      #expect(infos.contains { $0.key == key }, "\(key)")
    }
  }

  @Test(
    "gives each kind of user the name that they know",
    arguments: [
      ("task.group_by", "--group-by", "`grouping`", "`group_by`"),
      ("models.teacher.api_key", "--teacher-api-key", "`teacher.apiKey`", "`teacher_api_key`"),
      ("models.student.encoder", "--student", "`student`", "`student`"),
      ("finetune.batch_size", "finetune.batch_size", "`finetune.batchSize`", "finetune.batch_size"),
    ])
  func names(key: String, flag: String, swift: String, python: String) {
    let spellings: [SettingSpelling] = [.key, .flag, .swift, .python]
    #expect(spellings.map { $0.name(of: key) } == [key, flag, swift, python])
  }

  @Test("gives `comd init` a file with every key, whose comments show the defaults")
  func template() throws {
    let text = try GivenSettings().template()
    let minimal = "models: { teacher: models/teacher }\ndata: { images: data/images }"
    let expected = try RunSettings.parse(minimal, file: "/a.yaml")
    #expect(try RunSettings.parse(text, file: "/a.yaml") == expected)
    for setting in SettingsTable.all {
      let name = try #require(setting.info.key.split(separator: ".").last)
      #expect(text.contains("\(name):"), "\(setting.info.key)")
    }
    // A line with a constant default changes nothing once it is uncommented.
    for line in ["seed: 1", "verify: 1 %", "betas: [0.9, 0.999]", "heartbeat: 500ms"] {
      #expect(text.contains("# " + line))
      let edited = text.replacing("# " + line, with: line)
      #expect(try RunSettings.parse(edited, file: "/a.yaml") == expected)
    }
  }
}
