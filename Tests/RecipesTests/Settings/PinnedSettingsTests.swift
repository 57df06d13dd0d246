import ComdChat
import ComdData
import ComdMessages
import ComdSettings
import Testing

@Suite("Pinned settings")
struct PinnedSettingsTests {
  private func values(_ targets: Set<AdaptedLayer>) -> [String: String] {
    values { $0.finetune.adapters = LoRAConfig(targets: targets) }
  }

  private func values(after change: (inout RunSettings) -> Void) -> [String: String] {
    var settings = RunSettings(
      models: ModelsSettings(teacher: .teacher(path: "t"), student: .student(path: "s")),
      data: DataSettings(instructions: "q", images: "i"))
    change(&settings)
    return settings.pinnedValues
  }

  @Test("do not depend on set order, which differs between processes")
  func adapters() {
    let all = (3...12).map { values(Set(minimumCapacity: 1 << $0).union(AdaptedLayer.allCases)) }
    #expect(Set(all).count == 1 && values([.query]) != all[0])
  }

  @Test("do not include the request limit")
  func limit() throws {
    func pinned(_ section: String) throws -> [String: String] {
      let models = "models: { teacher: { path: t }, student: { path: s } }\n"
      return try RunSettings.parse(models + section, file: "/a.yaml").pinnedValues
    }
    let limit = "\nmethod: { max_teacher_requests: 50 }"
    for run in ["data: { instructions: q, images: i }", "data: { images: i }\ntask: { prompt: a }"]
    {
      #expect(try pinned(run) == pinned(run + limit))
    }
  }

  @Test("name files without their folders, so that a run can move")
  func moved() throws {
    let pinned = try ["/a/cluster.yaml", "/b/cluster.yaml"].map {
      try RunSettings.parse(example, file: $0).pinnedValues
    }
    #expect(pinned[0] == pinned[1])
  }

  @Test("have one key per value, so that adding a setting does not affect the others")
  func keys() {
    let before = values { _ in }
    // Only keys present on both sides are compared.
    func changed(by change: (inout RunSettings) -> Void) -> [String] {
      values(after: change).filter { before[$0] != nil && before[$0] != $1 }.map(\.key)
    }
    #expect(changed { $0.finetune.batch += 1 } == ["finetune.batch_size"])
    #expect(changed { $0.data.validationSize = 5 } == ["data.validation_size"])
    #expect(
      changed { $0.models.teacher.chatTemplate = .chatML } == ["models.teacher.chat_template"])
    let set = EvaluationSettings(name: .exactMatch, path: "e")
    #expect(changed { $0.evaluate = [set] } == ["evaluate"])
    #expect(
      values { $0.evaluate = [set] }["evaluate"]
        != values { $0.evaluate = [set, set] }["evaluate"])
  }
}
