import ComdClients
import ComdMessages
import ComdOpenEndedRules
import ComdPlatform
import ComdSettings
import ComdSharedRules
import ComdStore
import Foundation
import TestSupport
import Testing

@testable import Comd

@Suite("The options of a run")
struct RunOptionsTests {
  private let model = fixture("Transformer/smolvlm")

  private var options: RunOptions {
    var options = RunOptions(teacher: Teacher(model), images: "/photos")
    options.student = model
    return options
  }

  private func resolve(_ options: RunOptions, _ reporter: Reporter = .silent) throws
    -> ResolvedSettings
  {
    try options.resolve(in: "/runs/a", inputs: .unchecked, reporter)
  }

  /// The options of a config file with this text.
  private func options(config text: String) throws -> RunOptions {
    let folder = try TemporaryFolder()
    defer { withExtendedLifetime(folder) {} }
    return try RunOptions(config: folder.write("cluster.yaml", text))
  }

  /// Compares with a config file that has only these sections, and with those that a run writes.
  private func expect(
    _ yaml: String, teacher: String? = nil, student: String = "",
    _ change: (inout RunOptions) -> Void, at place: SourceLocation = #_sourceLocation
  ) throws {
    var options = options
    change(&options)
    let resolved = try resolve(options)
    let text = """
      models:
        teacher: { \(teacher ?? "path: " + model) }
        student: { path: \(model), \(student) }
      \(yaml)
      """
    for text in [text, resolved.savedText, resolved.settings.redacted] {
      let settings = try resolve(self.options(config: text)).settings
      #expect(settings == resolved.settings, "\(text)", sourceLocation: place)
    }
  }

  @Test("warn of a setting without effect, unless it is in the unedited file that a run has saved")
  func ineffectiveSettings() throws {
    func warnings(_ options: RunOptions) throws -> Int {
      let count = Mutex(0)
      _ = try resolve(
        options,
        Reporter { event in
          if "\(event)".contains("no effect") { count.withLock { $0 += 1 } }
        })
      return count.withLock { $0 }
    }
    let folder = try TemporaryFolder()
    defer { withExtendedLifetime(folder) {} }
    var options = options
    options.set("pretrain.batch_size", to: "2")
    #expect(try warnings(options) == 1)

    let resolved = try resolve(options)
    try options.save(resolved, in: folder.path("run"), .silent)
    var saved = try RunOptions(config: folder.path("run/cluster.yaml"))
    #expect(try warnings(saved) == 0)
    saved.set("pretrain.min_steps", to: "2")
    #expect(try warnings(saved) == 1)
    let edited = try folder.write("run/cluster.yaml", resolved.savedText + "verify: 0\n")
    #expect(try warnings(RunOptions(config: edited)) == 1)
  }

  @Test(
    "let a classifier select its images by default if there are four for each of 1,000 requests")
  func selection() throws {
    let folder = try TemporaryFolder()
    func method(_ change: (inout RunOptions) -> Void = { _ in }) throws -> String {
      var options = RunOptions(
        teacher: Teacher(model), images: folder.path, prompt: "What?", choices: ["a", "b"])
      change(&options)
      let method = try resolve(options).settings.method
      return "\(method.iterations) \(method.selection)"
    }
    let image = Array("GIF89a".utf8) + [UInt8](repeating: 0, count: 32)
    for number in 1..<4_000 { try folder.write("\(number).png", image) }
    #expect(try method() == "1 random")
    try folder.write("0.png", image)
    #expect(try method() == "4 margin")
    #expect(try method { $0.iterations = 2 } == "2 random")
    #expect(try method { $0.selection = .random } == "1 random")
    #expect(try method { $0.maxTeacherRequests = 999 } == "1 random")
    #expect(try method { $0.student = model } == "1 random")
  }

  @Test(
    "let the student choose in several iterations, if the limit does not cover the instructions")
  func instructionSelection() throws {
    let folder = try TemporaryFolder()
    func plan(
      instructions: Int, perImage: Int = 1, fields: String = #""question": "Is it red?""#,
      _ change: (inout RunOptions) -> Void = { _ in }
    ) throws -> String {
      let images = instructions / perImage
      let records = (0..<instructions).map { #"{"image": "\#($0 % images).png", \#(fields)}"# }
      var options = options
      options.instructions = try folder.write("log.jsonl", records.joined(separator: "\n"))
      options.maxTeacherRequests = 500
      options.iterations = 3
      change(&options)
      let settings = try resolve(options).settings
      let method = settings.method
      return "\(method.iterations) \(method.selection), batch \(settings.finetune.batch)"
    }
    #expect(try plan(instructions: 500) == "3 margin, batch 4")
    #expect(try plan(instructions: 499) == "3 random, batch 2")
    #expect(try plan(instructions: 500) { $0.iterations = 1 } == "1 random, batch 4")

    // The questions about an image share a request.
    #expect(try plan(instructions: 1_497, perImage: 3) == "3 random, batch 2")
    #expect(try plan(instructions: 1_500, perImage: 3) == "3 margin, batch 2")

    // A follow-up question takes a request of its own, unless it is asked without its context.
    let turn = #"{"from": "human", "value": "Is it red?"}, {"from": "gpt", "value": "Yes."}"#
    let conversation = #""conversations": [\#(turn), \#(turn)]"#
    #expect(try plan(instructions: 250, fields: conversation) == "3 margin, batch 4")
    let split = try plan(instructions: 250, fields: conversation) {
      $0.set("method.turns", to: "split")
    }
    #expect(split == "3 random, batch 2")

    for (key, value) in [
      ("method.scores", "expected"), ("method.answers", "references"),
      ("data.max_instructions", "499"),
    ] {
      #expect(try plan(instructions: 500) { $0.set(key, to: value) }.hasPrefix("3 random"))
    }
  }

  @Test("let the student choose by default among twice as many short questions as it may ask")
  func instructionSelectionByDefault() throws {
    let folder = try TemporaryFolder()
    func resolved(
      instructions: Int = 1_600, perImage: Int = 1, question: String = "Is it red?",
      hasImages: Bool = true, reporter: Reporter = .silent,
      _ change: (inout RunOptions) -> Void = { _ in }
    ) throws -> String {
      let records = (0..<instructions).map { index in
        let image = hasImages ? #""image": "\#(index / perImage).png", "# : ""
        return #"{\#(image)"question": "\#(question)"}"#
      }
      var options = options
      options.instructions = try folder.write("log.jsonl", records.joined(separator: "\n"))
      options.maxTeacherRequests = 800
      options.set("finetune.lora", to: "true")
      change(&options)
      let settings = try resolve(options, reporter).settings
      let plan = "\(settings.method.iterations) \(settings.method.selection)"
      return "\(plan), \(settings.finetune.epochs) × \(settings.finetune.learningRate)"
    }
    let plain = "1 random, 2 × 0.0005"
    let events = Mutex("")
    let reporter = Reporter { event in events.withLock { $0 += "\(event)" } }
    #expect(try resolved(reporter: reporter) == "4 margin, 3 × 0.00025")
    #expect(events.withLock { $0.contains("chooses among your instructions") })
    #expect(try resolved(instructions: 1_599) == plain)
    #expect(try resolved { $0.maxTeacherRequests = 799 } == plain)
    #expect(try resolved { $0.selection = .random } == plain)
    #expect(try resolved { $0.iterations = 1 } == plain)
    #expect(try resolved(question: "Describe the image.") == plain)
    #expect(try resolved(instructions: 3_200, perImage: 2) == "1 random, 1 × 0.0005")
    #expect(try resolved(hasImages: false) == plain)
    #expect(try resolved { $0.set("finetune.lora", to: "false") } == "1 random, 2 × 2e-05")

    // If the limit covers all instructions, nothing is selected, and the student continues.
    let withoutCandidates = try resolved(instructions: 300) {
      $0.iterations = 3
      $0.selection = .margin
      $0.set("method.answers_per_request", to: "1")
    }
    #expect(withoutCandidates == "3 margin, 1 × 0.0005")
  }

  @Test("of a task mean what the same keys of a config file mean")
  func task() throws {
    try expect("data: { images: /photos }\ntask: { prompt: Why? }") { $0.prompt = "Why?" }
    try expect(
      """
      data: { images: /photos, captions: /c.json }
      task: { prompt: "a: \\"b\\"\\n# ü", choices: ["no", "1"], labels: [/l.csv], group_by: folder,
        calibration: false, target: 0.97 }
      method: { iterations: 3, selection: margin, max_teacher_requests: 50 }
      max_new_tokens: { answer: 9 }
      finetune: { learning_rate: 2e-3, batch_size: 3, betas: [0.5, 0.6] }
      """,
      teacher:
        "endpoint: \"http://h/v1\", model: m, api_key: env:PATH, price: { input: 1, output: 2 }",
      student: "resolution: 16"
    ) {
      $0.teacher = Teacher(
        "http://h/v1", servedModel: "m", apiKey: .environment("PATH"),
        price: TokenPrice(input: 1, output: 2))
      $0.prompt = "a: \"b\"\n# ü"
      $0.choices = ["no", "1"]
      $0.labels = ["/l.csv"]
      $0.grouping = .folder
      $0.calibrates = false
      $0.maxTeacherRequests = 50
      $0.target = 0.97
      $0.iterations = 3
      $0.selection = .margin
      $0.maxNewTokens = 9
      $0.captions = "/c.json"
      $0.resolution = .pixels(16)
      $0.learningRate = 2e-3
      $0[\.finetune.batchSize] = 3
      $0.set("finetune.betas", to: "[0.5, 0.6]")
    }
  }

  @Test("without a prompt mean what the same keys of a config file mean")
  func loop() throws {
    try expect("data: { images: /photos }") { _ in }
    let settings = try resolve(options).settings
    #expect(settings.data.instructions == "/runs/a/questions.json")
    #expect(settings.reading.instructionsPerImage == 3)
    for preset in MethodPreset.allCases {
      try expect(
        """
        data: { images: /photos, instructions: /q.json }
        method: { iterations: 2, max_teacher_requests: 500, preset: \(preset.rawValue) }
        """
      ) {
        $0.instructions = "/q.json"
        $0.iterations = 2
        $0.maxTeacherRequests = 500
        $0.preset = preset
      }
    }
  }

  @Test(
    "give a small run of single answers two epochs if it has only one iteration",
    arguments: [(Int?.none, 2_000, 2), (1, 2_000, 2), (3, 2_000, 1), (1, 10_000, 1)])
  func epochs(iterations: Int?, requests: Int, expected: Int) throws {
    var options = options
    options.answersPerRequest = 1
    options.iterations = iterations
    options.maxTeacherRequests = requests
    #expect(try resolve(options).settings.finetune.epochs == expected)
  }

  @Test("are saved as a config file in which a judge that the user adds is used")
  func addedJudge() throws {
    let saved = try resolve(options).savedText
    let edited = saved.replacing("models:\n", with: "models:\n  judge: { path: \(model) }\n")
    #expect(try RunSettings.parse(saved, file: "/a.yaml").method.requestsReservedForJudge == 0)
    #expect(try RunSettings.parse(edited, file: "/a.yaml").method.requestsReservedForJudge > 0)
  }

  @Test("are saved so that a student of another kind gets its own defaults")
  func otherStudent() throws {
    var classifier = RunOptions(
      teacher: Teacher(model), images: "/photos", prompt: "What?", choices: ["a", "b"])
    var vlm = classifier
    vlm.student = model
    let plain = try [classifier, vlm].map { try resolve($0).settings }
    // What was given for the earlier student is skipped, with a warning.
    classifier.descriptions = ["a": "the first"]
    vlm.learningRate = 1e-4
    vlm.resolution = .pixels(32)

    for (earlier, student, expected) in [(classifier, model, plain[1]), (vlm, "auto", plain[0])] {
      var next = try options(config: resolve(earlier).savedText)
      next.student = student
      let events = Mutex("")
      let resolved = try resolve(next, Reporter { event in events.withLock { $0 += "\(event)" } })
      #expect(resolved.settings == expected)
      #expect(events.withLock { $0.contains("does not use them") })
    }
  }

  @Test("refuse a resolution that would shrink the student, and say what to do instead")
  func lessThanTile() throws {
    for prompt in ["Why?", nil] {
      var options = options
      options.prompt = prompt
      options.resolution = .pixels(8)
      let error = #expect(throws: SettingsError.self) {
        try resolve(options).settings.withModels(of: TemporaryFolder().path("run"), .silent)
      }
      #expect(error?.problems.map(\.key) == ["models.student.resolution"])
      #expect(error?.description.contains("Use 16 or more") == true)
    }
  }
}
