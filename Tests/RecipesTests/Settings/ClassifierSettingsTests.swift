import ComdMessages
import ComdSettings
import Testing

@Suite("The settings of a classifier")
struct ClassifierSettingsTests {
  private func parse(student: String? = nil, task: String = "choices: [a, b]", _ more: String = "")
    throws -> RunSettings
  {
    try RunSettings.parse(
      """
      models: { teacher: { path: t }\(student.map { ", student: { \($0) }" } ?? "") }
      data: { images: i }
      task: { prompt: what, \(task) }
      \(more)
      """, file: "/run/cluster.yaml")
  }

  @Test("are the default for classes, unless something needs a model that writes text")
  func defaults() throws {
    let settings = try parse()
    #expect(
      settings.classifier == ClassifierSettings())
    #expect(try parse(student: "encoder: auto") == settings)
    #expect(try parse(task: "calibration: true").classifier == nil)
    #expect(try parse(student: "path: s").classifier == nil)
    #expect(try parse("engine: { train: \"x {model} {data} {out}\" }").classifier == nil)
  }

  @Test("name encoders with their resolution and depth, and are written as they are read")
  func encoders() throws {
    let settings = try parse(
      student: "encoder: [\"org/name@v1:126:4\", \"./own:56\"]")
    let encoders = try #require(settings.classifier?.encoders)
    #expect(encoders.map(\.model) == ["org/name@v1", "/run/own"])
    #expect(encoders.map(\.pixels) == [126, 56] && encoders.map(\.layers) == [4, nil])
    #expect(try RunSettings.parse(settings.redacted, file: "/run/cluster.yaml") == settings)
    let others = try parse(
      student: "encoder: [\"org/name@v1:126:4\"]")
    #expect(others.pinnedValues.count { settings.pinnedValues[$0] != $1 } == 1)
  }

  @Test(
    "are refused where they would have no effect",
    arguments: [
      ("encoder: auto", "calibration: true", "", "a classifier needs choices"),
      ("encoder: []", "choices: [a, b]", "", "1 to 16 encoders"),
      ("encoder: auto", "choices: [a, b]", "finetune: { trainable: all }", "is not fine-tuned"),
      ("path: s", "choices: [a, b]", "finetune: { trainable: heads }", "trainable"),
    ])
  func refused(student: String, task: String, more: String, expected: String) {
    let error = #expect(throws: SettingsError.self) {
      try parse(student: student, task: task, more)
    }
    #expect("\(error.map(String.init(describing:)) ?? "")".contains(expected))
  }
}
