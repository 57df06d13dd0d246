import ChatTemplates
import Distillation
import Domain
import Settings
import Testing

@testable import CoordinatorRuntime

@Suite("Pinned settings")
struct PinnedSettingsTests {
  private func digests(_ targets: Set<AdaptedLayer>) -> [String: String] {
    digests { $0.finetune.adapters = LoRAConfig(targets: targets) }
  }

  private func digests(after change: (inout ClusterSettings) -> Void) -> [String: String] {
    var settings = ClusterSettings(
      models: ModelsSettings(teacher: .teacher(path: "t"), student: .student(path: "s")),
      data: DataSettings(instructions: "q", images: "i"))
    change(&settings)
    return settings.pinnedDigests
  }

  @Test("do not depend on set order, which differs between processes")
  func adapters() {
    let all = (3...12).map { digests(Set(minimumCapacity: 1 << $0).union(AdaptedLayer.allCases)) }
    #expect(Set(all).count == 1 && digests([.query]) != all[0])
  }

  @Test("have one key per value, so that adding a setting does not affect the others")
  func keys() {
    let before = digests { _ in }
    // Only keys present on both sides are compared.
    func changed(by change: (inout ClusterSettings) -> Void) -> [String] {
      digests(after: change).filter { before[$0] != nil && before[$0] != $1 }.map(\.key)
    }
    #expect(changed { $0.finetune.batch += 1 } == ["tune/batch"])
    #expect(changed { $0.finetune.adapters = LoRAConfig() } == ["tune/adapters"])
    #expect(changed { $0.models.teacher.chatTemplate = .chatML } == ["models/teacher/conversation"])
    let set = EvaluationSettings(name: .exactMatch, path: "e")
    #expect(changed { $0.evaluate = [set] } == ["evaluate"])
    #expect(
      digests { $0.evaluate = [set] }["evaluate"]
        != digests { $0.evaluate = [set, set] }["evaluate"])
  }
}
