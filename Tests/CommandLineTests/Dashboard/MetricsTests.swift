import ComdCoordinatorCore
import ComdCoordinatorRuntime
import Foundation
import TestSupport
import Testing

@testable import CommandLineTool

@Suite("Metrics")
struct MetricsTests {
  private static let status = """
    {"run": "birds", "phase": "tuning 2", "iterations": 4, "paused": false,
     "jobs": {"waiting": 120, "leased": 16, "done": 864, "quarantined": 2, "speculated": 5,
              "reassigned": 7},
     "jobsPerSecond": 3.25, "etaSeconds": 840, "runEtaSeconds": 10800, "runProgress": 0.375,
     "tuningPool": 1000, "cachePool": 2400, "judged": 0, "difficult": 0,
     "training": {"name": "tuning 2", "steps": 96, "stepsTotal": 250, "loss": 1.75,
                  "members": ["w1", "w2"], "doing": "step 97"},
     "workers": [
       {"name": "teacher", "incarnation": "1", "health": "alive", "silentSeconds": 0.5,
        "threads": 1, "holding": 8, "accepted": 700, "busySeconds": 0, "dropped": 0,
        "memoryBytes": 0, "doing": ""},
       {"name": "w1", "incarnation": "2", "health": "alive", "silentSeconds": 0.5,
        "threads": 8, "holding": 4, "accepted": 412, "busySeconds": 5400.5, "dropped": 0,
        "speed": 1.25, "memoryBytes": 0, "doing": ""},
       {"name": "w2", "incarnation": "3", "health": "suspect", "silentSeconds": 4,
        "threads": 8, "holding": 4, "accepted": 398, "busySeconds": 5320, "dropped": 1,
        "speed": 0.75, "memoryBytes": 0, "doing": ""}],
     "waitingFor": "", "troubles": ["1 worker cannot use model 4f2a"], "recent": [],
     "servers": [{"role": "teacher", "requests": 2600, "promptTokens": 1950000,
                  "replyTokens": 416000, "cost": 5.5}]}
    """

  @Test("match the example used to test the monitoring setup")
  func example() throws {
    let status = try JSONDecoder().decode(StatusReport.self, from: Data(Self.status.utf8))
    let example = repository.appending(path: "Examples/monitoring/metrics.txt")
    #expect(try metrics(status) == String(contentsOf: example, encoding: .utf8))
  }
}
