import ComdMessages
import ComdSettings
import Foundation
import TestSupport
import Testing

@Suite("A problem in a settings file")
struct ProblemTests {
  @Test("an unknown key names its line, its path and the nearest known key")
  func unknownKey() {
    let found = problems(adding: "run: a\nmethod:\n  iterations: 2\n  threshhold: 0.5\n")
    #expect(found.map(\.line) == [10])
    #expect(found.map(\.key) == ["method.threshhold"])
    let known = [
      "preset", "answers_per_request", "replay", "max_teacher_requests", "iterations", "selection",
      "candidates_per_answer", "seed", "temperature", "turns", "answers", "scores", "threshold",
      "check_judge", "judge_attempts", "min_new_instructions", "duplicates",
    ]
    #expect(found.first?.kind == .unknownKey(nearest: "threshold", allowed: known))
    #expect(
      found.first?.description.hasPrefix(
        "/there/cluster.yaml:10: method.threshhold: unknown key; did you mean 'threshold'?") == true
    )
  }

  @Test("an unknown key with no similar one lists the allowed keys, without a suggestion")
  func noGuess() {
    let found = problems(adding: "zzzzzzzz: 1\n")
    guard case .unknownKey(nil, let allowed) = found.first?.kind else {
      Issue.record("\(found)")
      return
    }
    #expect(allowed.contains("models"))
    #expect(found.first?.line == 7)
  }

  @Test("a judge's endpoint without a model does not make its other keys unknown")
  func endpointWithoutModel() {
    let judge = "  judge: { endpoint: 'http://h/v1', api_key: env:KEY, max_concurrency: 2 }\n"
    let found = problems(least.replacing("data:", with: judge + "data:"))
    #expect(found.map(\.key) == ["models.judge.model"])
  }

  @Test("an engine's file that is a folder is refused as a run's is")
  func engineFile() {
    let error = #expect(throws: SettingsError.self) { try EngineSettings.load(file: "/") }
    #expect(error?.problems.map(\.kind) == [.unreadable("a file is expected")])
  }

  @Test("a duplicate key is an error at the line of the mapping's key")
  func duplicate() {
    let found = problems(adding: "run: a\ntiming: {}\nrun: b\n")
    #expect(found.map(\.kind) == [.duplicateKey])
    #expect(found.map(\.key) == ["run"])
    #expect(found.map(\.line) == [7])
  }

  @Test("invalid YAML is reported with the parser's message and line")
  func syntax() {
    let found = problems(adding: "method: { seed: 1\nrun: [\n")
    #expect(found.count == 1)
    guard case .syntax = found.first?.kind else {
      Issue.record("\(found)")
      return
    }
    #expect((found.first?.line ?? 0) >= 8)
  }

  @Test("a file that is a word or a list is reported as not being a mapping")
  func noMapping() {
    for text in ["- 1\n", "hello\n"] {
      #expect(problems(text).map(\.line) == [1])
      guard case .badValue(_, "a mapping of keys to values") = problems(text).first?.kind else {
        Issue.record("\(problems(text))")
        continue
      }
    }
  }

  @Test("a missing required key is reported once, at its section")
  func missing() {
    for text in ["", "# nothing\n", "run: a\n"] {
      #expect(problems(text).map(\.key) == ["data.images", "models.teacher"])
    }
    let found = problems("models:\n  student: s\n  teacher:\n    precision: f32\ndata: {}\n")
    #expect(found.map(\.key) == ["models.teacher.path", "data.images"])
    #expect(found.map(\.line) == [3, 5])
    #expect(problems(adding: "evaluate:\n  - path: x\n").map(\.key) == ["evaluate[0].name"])
    #expect(problems(adding: "evaluate:\n  - path: x\n").map(\.line) == [8])
  }

  @Test(
    "an invalid value is reported with its line, the value and the allowed values",
    arguments: [
      ("run: a b", "run", "a b"),
      ("run: ''", "run", ""),
      ("run: .a", "run", ".a"),
      ("run: [a]", "run", "a list"),
      ("coordinator: { control: \"0.0.0.0:1\" }", "coordinator.control", "0.0.0.0:1"),
      ("coordinator: { bulk: \"tcp://h:70000\" }", "coordinator.bulk", "tcp://h:70000"),
      ("coordinator: { bulk: \"tcp://:7\" }", "coordinator.bulk", "tcp://:7"),
      ("coordinator: { bulk: \"tcp://a:b:7\" }", "coordinator.bulk", "tcp://a:b:7"),
      ("coordinator: { dashboard: h }", "coordinator.dashboard", "h"),
      ("coordinator: 7700", "coordinator", "7700"),
      ("method: [1]", "method", "a list"),
      ("method: { iterations: -1 }", "method.iterations", "-1"),
      ("method: { iterations: 2.5 }", "method.iterations", "2.5"),
      ("method: { iterations: two }", "method.iterations", "two"),
      ("method: { iterations: '' }", "method.iterations", ""),
      ("method: { threshold: nan }", "method.threshold", "nan"),
      ("method: { threshold: 0x1 }", "method.threshold", "0x1"),
      ("method: { threshold: inf }", "method.threshold", "inf"),
      ("method: { temperature: -0.1 }", "method.temperature", "-0.1"),
      ("method: { judge_attempts: 0 }", "method.judge_attempts", "0"),
      ("method: { seed: -1 }", "method.seed", "-1"),
      ("method: { seed: 18446744073709551616 }", "method.seed", "18446744073709551616"),
      ("max_new_tokens: { answer: 0 }", "max_new_tokens.answer", "0"),
      ("finetune: { batch_size: 0 }", "finetune.batch_size", "0"),
      ("finetune: { learning_rate: 0 }", "finetune.learning_rate", "0"),
      ("pretrain: { warmup_ratio: 3 }", "pretrain.warmup_ratio", "3"),
      ("finetune: { betas: 0.9 }", "finetune.betas", "0.9"),
      ("finetune: { betas: [0.9] }", "finetune.betas", "a list"),
      ("finetune: { betas: [0.9, 1] }", "finetune.betas[1]", "1"),
      ("finetune: { trainable: language }", "finetune.trainable", "language"),
      ("finetune: { virtual_ranks: 5000 }", "finetune.virtual_ranks", "5000"),
      ("finetune: { trainable: '' }", "finetune.trainable", ""),
      ("timing: { heartbeat: 1 }", "timing.heartbeat", "1"),
      ("timing: { heartbeat: 1x }", "timing.heartbeat", "1x"),
      ("timing: { heartbeat: 0s }", "timing.heartbeat", "0s"),
      ("evaluate: scienceqa", "evaluate", "scienceqa"),
      ("evaluate: [ scienceqa ]", "evaluate[0]", "scienceqa"),
      ("evaluate: [ { name: other, path: p } ]", "evaluate[0].name", "other"),
      ("evaluate: [ { name: llava, path: p, limit: 0 } ]", "evaluate[0].limit", "0"),
    ])
  func badValue(line: String, key: String, given: String) {
    let found = problems(adding: "\n# a comment\n" + line + "\n")
    #expect(found.count == 1)
    #expect(found.first?.line == 9)
    #expect(found.first?.key == key)
    guard case .badValue(given, let allowed) = found.first?.kind else {
      Issue.record("\(found)")
      return
    }
    #expect(!allowed.isEmpty)
  }

  @Test(
    "a literal password or API key is rejected, because the run's files contain the settings",
    arguments: [
      (#"endpoint: "https://me:pw@host/v1""#, "models.teacher.endpoint"),
      (#"endpoint: "https://host/v1", api_key: sk-123"#, "models.teacher.api_key"),
      (#"endpoint: "https://host/v1", api_key: env:KEY"#, nil),
    ] as [(String, String?)])
  func secrets(members: String, key: String?) {
    let found = problems(
      """
      models:
        teacher: { \(members), model: m }
        student: { path: s }
      data: { instructions: i, images: p }
      """)
    #expect(found.map(\.key) == [key].compactMap(\.self))
  }

  @Test(
    "a secret in the wrong place is not quoted",
    arguments: [
      #"{ endpoint: "https://me:SECRET@h/v1", model: m }"#, #""https://me:SECRET@h/v1""#,
      #"{ endpoint: "h/v1?key=SECRET", model: m }"#, #"{ path: "https://me:SECRET@h/v1" }"#,
      #"{ endpoint: "https://h/v1", model: m, api_key: SECRET }"#,
      #"{ endpoint: "https://h/v1", model: m, api_key:SECRET }"#, "{ api_key: SECRET\u{1} }",
    ])
  func quotedSecrets(teacher: String) {
    let found = problems(
      "models:\n  teacher: \(teacher)\n  student: { path: s }\ndata: { instructions: i, images: p }"
    )
    #expect(!found.isEmpty && !"\(found)".contains("SECRET"), "\(found)")
  }

  @Test("two conflicting values are reported at the second")
  func conflicts() {
    let ports = problems(
      adding: """
        coordinator:
          control: "tcp://h:9000"
          bulk: "tcp://h:9000"
          dashboard: "h:9000"
        """)
    #expect(ports.map(\.line) == [9, 10, 10])
    #expect(ports.map(\.key) == ["bulk", "dashboard", "dashboard"].map { "coordinator." + $0 })
    #expect(
      problems(adding: "coordinator: { control: \"tcp://h:0\", bulk: \"tcp://h:0\" }").isEmpty)
    let pretraining = problems(adding: "  captions: a.json\n  conversations: b.json")
    #expect(pretraining.map(\.line) == [8] && pretraining.map(\.key) == ["data.conversations"])
    #expect(problems(adding: "  conversations: b.json").isEmpty)

    let times = problems(adding: "timing:\n  heartbeat: 30s\n  gone_after: 1s\n  lease: 1m\n")
    #expect(times.map(\.line) == [7, 9])
    #expect(times.map(\.key) == ["timing.suspect_after", "timing.gone_after"])
  }

  @Test("int8 is rejected for the student, which is fine-tuned, but allowed for the teacher")
  func int8() {
    let found = problems(
      """
      models:
        teacher: { path: t, precision: int8 }
        student: { path: s, precision: int8 }
      data: { instructions: i.json, images: i }
      """)
    #expect(found.map(\.key) == ["models.student.precision"])
    #expect(
      found.first.map { "\($0)".contains("auto, or one of: f32, bf16, w8a8, w16a16;") } == true)
  }

  @Test(
    "w8a8 is allowed for a student only if its language model is frozen",
    arguments: [("lora: true", true), ("trainable: projector", true), ("lora: false", false)])
  func w8a8(finetune: String, isAllowed: Bool) {
    let found = problems(
      """
      models:
        teacher: { path: t }
        student: { path: s, precision: w8a8 }
      data: { instructions: i.json, images: i }
      finetune: { \(finetune) }
      """)
    #expect(found.map(\.key) == (isAllowed ? [] : ["models.student.precision"]))
    #expect(found.allSatisfy { "\($0)".contains("finetune.lora") })
  }

  @Test("LoRA is rejected in pretraining, with other trainable parts, and for unknown modules")
  func adapters() {
    let pretraining = problems(adding: "pretrain:\n  lora: { r: 4 }\n")
    #expect(pretraining.map(\.key) == ["pretrain.lora"] && pretraining.map(\.line) == [8])
    #expect(pretraining.first?.description.contains("did you mean 'finetune.lora'") == true)
    for trained in ["all", "projector"] {
      let both = problems(adding: "finetune:\n  lora: {}\n  trainable: \(trained)\n")
      #expect(both.map(\.key) == ["finetune.trainable"] && both.map(\.line) == [9])
    }
    #expect(problems(adding: "finetune: { lora: {}, trainable: projector-and-language }").isEmpty)
    let unknown = problems(
      adding: "finetune:\n  lora:\n    target_modules: [q_proj, gate_prj, zzz]\n")
    #expect(
      unknown.map(\.key) == ["finetune.lora.target_modules[1]", "finetune.lora.target_modules[2]"])
    let allowed = AdaptedLayer.allCases.map(\.rawValue)
    #expect(
      unknown.map(\.kind) == [
        .unknownWord(given: "gate_prj", nearest: "gate_proj", allowed: allowed),
        .unknownWord(given: "zzz", nearest: nil, allowed: allowed),
      ])
    #expect(unknown.first?.description.contains("did you mean 'gate_proj'?") == true)
    for (lora, key) in [
      ("{ r: 0 }", "r"), ("{ lora_alpha: 0 }", "lora_alpha"),
      ("{ target_modules: [] }", "target_modules"),
      ("{ target_modules: q_proj }", "target_modules"), ("{ ranks: 1 }", "ranks"),
    ] {
      #expect(
        problems(adding: "finetune: { lora: \(lora) }").map(\.key) == ["finetune.lora.\(key)"])
    }
  }

  @Test("is reported together with all others, sorted by line")
  func all() {
    let found = problems(
      """
      rum: a
      models:
        teacher: { paht: t }
        student: { path: s, precision: f16, chat_template: vicuna }
      data: 3
      finetune: { bach_size: 2, num_train_epochs: none }
      """)
    #expect(found.map(\.line) == [1, 3, 3, 4, 4, 5, 6, 6])
    #expect(
      found.map(\.key) == [
        "rum", "models.teacher", "models.teacher.paht",
        "models.student.chat_template", "models.student.precision", "data", "finetune.bach_size",
        "finetune.num_train_epochs",
      ])
  }

  @Test("a missing input is reported only when inputs must exist")
  func inputs() {
    let found = problems(least, inputs: .mustExist)
    #expect(found.map(\.line) == [2, 3, 5, 6])
    #expect(found.first?.kind == .notFound(path: "/there/t"))
    #expect(problems(least).isEmpty)
  }

  @Test("a settings file that is missing or is not text is reported by name")
  func noFile() throws {
    #expect(throws: SettingsError.self) { try RunSettings.load(file: "/not/there.yaml") }
    let folder = try TemporaryFolder()
    for bytes in [Data([0xff, 0xfe, 0x00]), Data(repeating: 0x20, count: 1 << 21)] {
      let file = try folder.write("cluster.yaml", bytes)
      let error = #expect(throws: SettingsError.self) {
        try RunSettings.load(file: file)
      }
      #expect(error?.problems.first?.file == file)
      guard case .syntax = error?.problems.first?.kind else {
        Issue.record("\(String(describing: error))")
        continue
      }
    }
  }
}
