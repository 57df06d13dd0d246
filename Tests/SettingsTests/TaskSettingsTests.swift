import Domain
import Settings
import Tasks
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
    let settings = try ClusterSettings.parse(text, file: "/first/cluster.yaml")
    #expect(settings.task?.definition.choices?.names == ["yes", "no"])
    #expect(settings.task?.labels == ["/first/labels.csv"] && settings.task?.grouping == .folder)
    #expect(settings.classifier == ClassifierSettings())
    let free = try ClusterSettings.parse(freeText, file: "/first/cluster.yaml")
    #expect(free.models.student.hubName?.repository == TaskSettings.defaultStudent)
    #expect(
      try ClusterSettings.parse(settings.redacted, file: "/other/cluster.yaml").task
        == settings.task)
  }

  @Test("raise the epochs for a small dataset, unless they are given")
  func epochs() throws {
    func epochs(_ more: String, samples: Int) throws -> Int {
      let settings = try ClusterSettings.parse(freeText + more, file: "/cluster.yaml")
      return settings.finetune.extended(to: settings.minSteps.finetune, samples: samples).epochs
    }
    #expect(try [16, 150, 800].map { try epochs("", samples: $0) } == [5, 4, 1])
    #expect(try epochs("finetune: { num_train_epochs: 1 }", samples: 150) == 1)
  }

  @Test("refuse what a task would ignore")
  func ignored() {
    let changed = text.replacing("images: photos", with: "images: photos, instructions: i.json")
    let found = problems(changed + "method: { threshold: 1 }\nprompts: prompts")
    #expect(Set(found.map(\.key)) == ["data.instructions", "method.threshold", "prompts"])
  }
}
