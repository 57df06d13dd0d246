import ComdStore
import ComdTasks
import Foundation
import TestSupport
import Testing

@testable import ComdRecipes

@Suite("A task's plan in a run's folder")
struct StoredPlanTests {
  private func intactPlan() throws -> TaskPlan {
    let text = """
      {"prior_images": [], "earlier_students": 2, "split":
        {"validation": [], "labeled": [], "training": [], "images": 9, "unused": 9, "requests": 0}}
      """
    var plan = try JSONDecoder().decode(TaskPlan.self, from: Data(text.utf8))
    plan.teacherSpeed = .init(imagesPerSecond: 2, peakBytes: 9, costPerImage: 0, isEndpoint: true)
    return plan
  }

  @Test("is reported as corrupt, with the number that is out of range")
  func outOfRange() throws {
    let folder = try TemporaryFolder()
    defer { withExtendedLifetime(folder) {} }
    let store = try RunStore(folder: folder.path("run"))
    defer { store.close() }
    try store.setLargeValue(TaskPlan.fact, intactPlan())
    #expect(try store.taskPlan()?.earlierStudents == 2)

    let damages: [String: (inout TaskPlan) -> Void] = [
      "unused is \(Int.min)": { $0.split.unused = .min },
      "earlier_students is \(Int.max)": { $0.earlierStudents = .max },
      "speed is -1": { $0.teacherSpeed?.imagesPerSecond = -1 },
      "cost is 1e+300": { $0.teacherSpeed?.costPerImage = 1e300 },
      "memory is -1": { $0.teacherSpeed?.peakBytes = -1 },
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
