import ComdDistillation
import ComdDomain
import ComdSettings
import ComdTasks
import Foundation
import ComdLocks
import TestSupport
import Testing

@testable import Comd

@Suite("The options of a run")
struct RunOptionsTests {
  private let model = fixture("Transformer/smolvlm")

  /// Compares with a config file that has only these sections, and with the one that a run saves.
  private func expect(
    _ yaml: String, teacher: String? = nil,
    _ change: (inout RunOptions) -> Void, at place: SourceLocation = #_sourceLocation
  ) throws {
    var options = RunOptions(teacher: Teacher(model), images: "/photos")
    options.student = model
    change(&options)
    let settings = try options.settings(in: "/runs/a", saved: nil, Reporter { _ in })
    let text = """
      run: a
      models:
        teacher: { \(teacher ?? "path: " + model) }
        student: { path: \(model) }
      \(yaml)
      """
    for text in [text, settings.redacted] {
      #expect(try RunSettings.parse(text, file: "/a.yaml") == settings, sourceLocation: place)
    }
  }

  @Test(
    "let a classifier select its images by default if there are four for each of 1,000 requests")
  func selection() throws {
    let folder = try TemporaryFolder()
    func method(_ change: (inout RunOptions) -> Void = { _ in }) throws -> String {
      var options = RunOptions(
        teacher: Teacher(model), images: folder.path, prompt: "What?", choices: ["a", "b"])
      change(&options)
      let method = try options.settings(in: "/runs/a", saved: nil, Reporter { _ in }).method
      return "\(method.iterations) \(method.selection)"
    }
    let image = Array("GIF89a".utf8) + [UInt8](repeating: 0, count: 32)
    for number in 1..<4_000 { try folder.write("\(number).png", image) }
    #expect(try method() == "1 random")
    try folder.write("0.png", image)
    #expect(try method() == "4 margin")
    #expect(try method { $0.iterations = 2 } == "2 random")
    #expect(try method { $0.maxTeacherRequests = 999 } == "1 random")
    #expect(try method { $0.student = model } == "1 random")
  }

  @Test("of a task mean what the same keys of a config file mean")
  func task() throws {
    try expect("data: { images: /photos }\ntask: { prompt: Why? }") { $0.prompt = "Why?" }
    try expect(
      """
      data: { images: /photos, captions: /c.json }
      task: { prompt: "a: \\"b\\"\\n# ü", choices: ["no", "1"], labels: [/l.csv], group_by: folder,
        calibration: false, max_teacher_requests: 50, resolution: 16, target: 0.97 }
      method: { iterations: 3, selection: margin }
      max_new_tokens: { answer: 9 }
      finetune: { learning_rate: 2e-3 }
      """,
      teacher:
        "endpoint: \"http://h/v1\", model: m, api_key: \"env:PATH\", price: { input: 1, output: 2 }"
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
    }
  }

  @Test("without a prompt mean what the same keys of a config file mean")
  func loop() throws {
    func expect(data: String, method: String, _ change: (inout RunOptions) -> Void) throws {
      var options = RunOptions(teacher: Teacher(model), images: "/photos")
      options.student = model
      options.iterations = 2
      change(&options)
      let settings = try options.settings(in: "/runs/a", saved: nil, Reporter { _ in })
      #expect(try RunSettings.parse(settings.redacted, file: "/a.yaml") == settings)

      var configured = try RunSettings.parse(
        """
        run: a
        models:
          teacher: { path: \(model), resolution: auto }
          student: { path: \(model), resolution: auto }
        data: { images: /photos, \(data) }
        method: { iterations: 2, \(method) }
        """, file: "/a.yaml")
      // Only options fit the fine-tuning to the size of the run.
      configured.finetune = settings.finetune
      configured.minSteps = settings.minSteps
      #expect(configured == settings, "\(method)")
    }
    let generated = "instructions: /runs/a/questions.json, instructions_per_image: 3"
    try expect(data: generated, method: "max_teacher_requests: 2000") { _ in }
    for preset in MethodPreset.allCases {
      let method = "max_teacher_requests: 500, preset: \(preset.rawValue)"
      try expect(data: "instructions: /q.json", method: method) {
        $0.instructions = "/q.json"
        $0.maxTeacherRequests = 500
        $0.preset = preset
      }
    }
  }

  @Test(
    "give a small run two epochs if it has only one iteration, as by default",
    arguments: [(Int?.none, 2_000, 2), (1, 2_000, 2), (3, 2_000, 1), (1, 10_000, 1)])
  func epochs(iterations: Int?, requests: Int, expected: Int) throws {
    var options = RunOptions(teacher: Teacher(model), images: "/photos")
    options.student = model
    options.iterations = iterations
    options.maxTeacherRequests = requests
    let settings = try options.settings(in: "/runs/a", saved: nil, Reporter { _ in })
    #expect(settings.finetune.epochs == expected)
  }

  @Test("warn of a very small teacher, unless they name a preset", arguments: [false, true])
  func smallTeacher(hasPreset: Bool) throws {
    var options = RunOptions(teacher: Teacher(model), images: "/photos")
    options.student = model
    options.preset = hasPreset ? .standard : nil
    let events = Mutex("")
    let reporter = Reporter { event in events.withLock { $0 += "\(event)" } }
    _ = try options.settings(in: "/runs/a", saved: nil, reporter)
    #expect(events.withLock { $0.contains("under a billion parameters") } == !hasPreset)
  }

  @Test("are saved as a config file in which a judge that the user adds is used")
  func addedJudge() throws {
    var options = RunOptions(teacher: Teacher(model), images: "/photos")
    options.student = model
    let saved = try options.settings(in: "/runs/a", saved: nil, Reporter { _ in }).redacted
    let edited = saved.replacing("models:\n", with: "models:\n  judge: { path: \(model) }\n")
    #expect(try RunSettings.parse(saved, file: "/a.yaml").method.requestsReservedForJudge == 0)
    #expect(try RunSettings.parse(edited, file: "/a.yaml").method.requestsReservedForJudge > 0)
  }

  @Test("refuse a resolution that would shrink the student, and say what to do instead")
  func lessThanTile() throws {
    let folder = try TemporaryFolder()
    func refusal(prompt: String?) -> String {
      var options = RunOptions(teacher: Teacher(model), images: "/photos", prompt: prompt)
      options.student = model
      options.resolution = .pixels(8)
      let error = #expect(throws: ComdError.self) {
        let settings = try options.settings(in: "/runs/a", saved: nil, Reporter { _ in })
        // Without a prompt, the resolution is checked when the models are resolved.
        if prompt == nil { _ = try settings.withModels(of: folder.path("run"), Reporter { _ in }) }
      }
      return error?.description ?? ""
    }
    #expect(refusal(prompt: "Why?").contains("Use 16 or more"))
    #expect(refusal(prompt: nil).contains("Use 16 or more"))
  }
}
