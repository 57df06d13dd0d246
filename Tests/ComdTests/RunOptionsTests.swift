import Distillation
import Settings
import Tasks
import TestSupport
import Testing

@testable import Comd

@Suite("The options of a run")
struct RunOptionsTests {
  private let model = fixture("Transformer/smolvlm")

  /// Compares with a config file that has only these sections, and with the one that a run saves.
  private func expect(
    _ yaml: String, teacher: String? = nil, student: String? = nil,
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
        student: { path: \(student ?? model) }
      \(yaml)
      """
    for text in [text, settings.redacted] {
      #expect(try ClusterSettings.parse(text, file: "/a.yaml") == settings, sourceLocation: place)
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
        calibration: false, max_teacher_requests: 50, resolution: 8, target: 0.97 }
      method: { iterations: 3, selection: margin }
      max_new_tokens: { answer: 9 }
      finetune: { trainable: all, num_train_epochs: 2, learning_rate: 1e-3 }
      """,
      teacher:
        "endpoint: \"http://h/v1\", model: m, api_key: \"env:PATH\", price: { input: 1, output: 2 }"
    ) {
      $0.teacher = Teacher(
        "http://h/v1", servedModel: "m", apiKey: .environment("PATH"),
        price: TokenPrice(input: 1, output: 2))
      ($0.prompt, $0.choices, $0.labels) = ("a: \"b\"\n# ü", ["no", "1"], ["/l.csv"])
      ($0.grouping, $0.calibrates, $0.maxTeacherRequests) = (.folder, false, 50)
      $0.target = 0.97
      ($0.iterations, $0.selection, $0.maxNewTokens) = (3, .margin, 9)
      ($0.captions, $0.resolution, $0.learningRate) = ("/c.json", .pixels(8), 1e-3)
    }
  }

  @Test("without a prompt mean what the same keys of a config file mean")
  func loop() throws {
    let data =
      "data: { images: /photos, instructions: /runs/a/questions.json, instructions_per_image: 3 }"
    try expect(data) { _ in }
    try expect(
      """
      data: { images: /photos, instructions: /q.json }
      method: { max_teacher_requests: 500 }
      finetune: { batch_size: 8, min_steps: 15 }
      """
    ) { ($0.instructions, $0.maxTeacherRequests) = ("/q.json", 500) }
    try expect(
      "\(data)\npretrain: { encoder_teacher: \(model) }\nfinetune: { batch_size: 8 }",
      student: "/runs/a/shrunk-smolvlm-8"
    ) { $0.resolution = .pixels(8) }
  }
}
