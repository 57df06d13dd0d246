import ComdSharedSteps
import ComdStore
import ComdTaskRules
import Foundation
import TestSupport
import Testing

@testable import ComdTask

@Suite("A task's plan in a run's folder")
struct StoredPlanTests {
  private func intactPlan() throws -> TaskPlan {
    let text = """
      {"prior_images": [], "split":
        {"validation": [], "labeled": [], "training": [], "images": 9, "unused": 9, "requests": 0}}
      """
    return try JSONDecoder().decode(TaskPlan.self, from: Data(text.utf8))
  }

  @Test("is reported as corrupt, with the number that is out of range")
  func outOfRange() throws {
    let folder = try TemporaryFolder()
    defer { withExtendedLifetime(folder) {} }
    let store = try RunStore(folder: folder.path("run"))
    defer { store.close() }
    try store.setLargeValue(TaskPlan.fact, intactPlan())
    #expect(try store.taskPlan()?.split.unused == 9)

    let damages: [String: (inout TaskPlan) -> Void] = [
      "unused is \(Int.min)": { $0.split.unused = .min },
      "images is \(Int.max)": { $0.split.images = .max },
    ]
    for (message, damage) in damages {
      var plan = try intactPlan()
      damage(&plan)
      try store.setLargeValue(TaskPlan.fact, plan)
      let error = #expect(throws: StoreError.self) { try store.taskPlan() }
      #expect(error?.description.contains(message) == true)
    }
  }
}
