import ComdMessages
import ComdSettings
import ComdSharedRules
import ComdTaskRules
import Testing

@Suite("The settings of a task")
struct TaskSettingsTests {
  private let text = """
    models: { teacher: { path: ./teacher } }
    data: { images: photos }
    task: { prompt: Is it broken?, choices: [yes, no], labels: labels.csv, group_by: folder }

    """

  private var freeText: String { text.replacing(" choices: [yes, no],", with: "") }

  @Test("have a default student and hyperparameters, and survive being written and read again")
  func defaults() throws {
    let settings = try RunSettings.parse(text, file: "/first/cluster.yaml")
    #expect(settings.task?.definition.choices?.names == ["yes", "no"])
    #expect(settings.task?.labels == ["/first/labels.csv"] && settings.task?.grouping == .folder)
    #expect(settings.classifier == ClassifierSettings())
    let free = try RunSettings.parse(freeText, file: "/first/cluster.yaml")
    #expect(free.models.student.hubName?.repository == TaskSettings.defaultStudent)
    #expect(
      try RunSettings.parse(settings.redacted, file: "/other/cluster.yaml").task
        == settings.task)
  }

  @Test("raise the epochs for a small dataset, unless they are given")
  func epochs() throws {
    func epochs(_ more: String, samples: Int) throws -> Int {
      let settings = try RunSettings.parse(freeText + more, file: "/cluster.yaml")
      return settings.finetune.extended(to: settings.minSteps.finetune, samples: samples).epochs
    }
    #expect(try [16, 400, 800, 1_200].map { try epochs("", samples: $0) } == [5, 3, 2, 1])
    #expect(try epochs("finetune: { num_train_epochs: 1 }", samples: 150) == 1)
    let settings = try RunSettings.parse(freeText, file: "/cluster.yaml")
    #expect(
      [127, 128].map { settings.finetune.extended(to: 150, samples: $0).stopsEarly } == [
        false, true,
      ])
  }

  @Test("differ from those of the loop, whose limit may cover a judge")
  func judgeUnderLimit() throws {
    let loop = """
      models: { teacher: { path: ./t }, student: { path: ./s } }
      data: { images: photos, instructions: q.json }
      method: { max_teacher_requests: 1000, preset: paper
      """
    let settings = try RunSettings.parse(loop + " }", file: "/a.yaml")
    #expect(settings.method.judgesShortAnswers && settings.method.scores != .agreement)
    #expect(try RunSettings.parse(settings.redacted, file: "/b.yaml").method == settings.method)
    #expect(problems(loop + ", answers: references }").isEmpty)
  }

  @Test("refuse what a task would ignore")
  func ignored() {
    let changed = text.replacing("images: photos", with: "images: photos, instructions: i.json")
    let found = problems(changed + "method: { threshold: 1 }\nprompts: prompts")
    #expect(Set(found.map(\.key)) == ["data.instructions", "method.threshold", "prompts"])
  }
}
