import ComdCoordinatorCore
import ComdCoordinatorRuntime
import Foundation
import Testing

@testable import Comd
@testable import CommandLineTool

@Suite("A run's status page")
struct StatusPageTests {
  private func report(workers: Int, dropped: Int = 0) throws -> StatusReport {
    let worker = """
      {"name": "wNUMBER", "incarnation": "1", "health": "alive", "silentSeconds": 0.2, "threads": 2,
       "holding": 3, "accepted": 40, "busySeconds": 61, "dropped": \(dropped)}
      """
    let all = (1...workers).map { worker.replacingOccurrences(of: "NUMBER", with: "\($0)") }
    let text = """
      {"run": "demo", "phase": "assessing 1", "iterations": 4, "paused": false,
       "jobs": {"waiting": 20, "leased": 5, "done": 75, "quarantined": 1, "speculated": 2,
                "reassigned": 3},
       "jobsPerSecond": 2.5, "etaSeconds": 10, "tuningPool": 30, "cachePool": 60, "judged": 12,
       "difficult": 4, "workers": [\(all.joined(separator: ","))],
       "waitingFor": "20 jobs wait, 5 are with workers",
       "servers": [{"role": "judge", "requests": 7, "promptTokens": 900, "replyTokens": 28,
                    "cost": 0.125}],
       "recent": [{"at": 0, "what": "w2 joined"}, {"at": 1, "what": "w3 left"}]}
      """
    return try JSONDecoder().decode(StatusReport.self, from: Data(text.utf8))
  }

  @Test("shows the phase's progress, what it waits for, the workers, and recent events")
  func page() throws {
    let lines = statusPage(try report(workers: 2))
    let bar = String(repeating: "█", count: 15) + String(repeating: "░", count: 5)
    #expect(
      lines[0]
        == "run demo: assessing 1  \(bar)  75%  75/100 requests  "
        + "(10s left in this stage, 2 workers)")
    #expect(lines.contains("status      20 jobs wait, 5 are with workers"))
    #expect(lines.contains { $0.hasSuffix("3 reassigned, 2 speculated (this phase)") })
    #expect(lines.contains { $0.contains("w2") && $0.contains("1m01s") })
    #expect(lines.contains("tokens      judge: 900 in, 28 out, 7 requests; cost 0.12"))
    #expect(lines.last?.hasSuffix("w3 left") == true)
    #expect(!lines.contains { $0.contains("dropped") })
    let liars = statusPage(try report(workers: 2, dropped: 17))
    #expect(liars.contains { $0.hasSuffix("dropped  activity") })
    #expect(liars.contains { $0.hasSuffix(" 17  holds 3 jobs") })
  }

  @Test("does not count an endpoint as a worker")
  func endpoint() throws {
    var status = try report(workers: 3)
    status.workers[0].isEndpoint = true
    #expect(status.progressText.hasSuffix(" 2 workers)"))
    status.workers.removeLast(2)
    #expect(status.progressText.hasSuffix(" 0 workers)  " + status.waitingFor))
  }

  @Test("has a bar for each epoch if training may stop early, which stays when the epoch ends")
  func epochs() throws {
    var (status, bars, start) = (try report(workers: 1), StageBars(), ContinuousClock.now)
    let training = """
      {"name": "tuning 1", "steps": 30, "stepsTotal": 160, "members": [], "doing": "",
       "epochSteps": 40}
      """
    status.training = try JSONDecoder().decode(
      StatusReport.Training.self, from: Data(training.utf8))
    (status.phase, status.etaSeconds) = ("tuning 1", 130)
    status.stage = Stage("Fine-tuning")
    #expect(status.phaseRest == .atLeast(10))
    #expect(status.progressText.hasPrefix("Fine-tuning, epoch 1  "))
    #expect(status.progressText.hasSuffix("30/40 steps  (10s left in this stage)"))
    let early = [0, 30].map { bars.update(status, at: start + .seconds($0)).ended }
    status.training?.steps = 41
    let ended = bars.update(status, at: start + .seconds(65)).ended
    #expect(status.phaseRest == .measured(130))
    #expect(early == [nil, nil] && ended?.hasSuffix("100%  40 steps in 1m05s") == true)
    #expect(status.progressText.contains("epoch 2") && status.progressText.contains(" 1/40 "))
    status.training?.steps = 20
    let rolledBack = bars.update(status, at: start + .seconds(70))
    #expect(rolledBack.ended == nil && rolledBack.current?.title == "Fine-tuning, epoch 2")
    #expect(rolledBack.current?.done == 1)
  }

  @Test("counts what the stage counts, and has only the estimate for the whole run")
  func stage() throws {
    var status = try report(workers: 1)
    status.stage = Stage("Asking the teacher", unit: "images")
    status.stage?.total = 8
    status.runEtaSeconds = 610
    #expect(status.progressText.hasPrefix("Asking the teacher  ░"))
    #expect(status.progressText.hasSuffix("0/8 images  (about 10 min left in the run)"))
  }

  @Test("fits its rows, however many workers there are", arguments: [12, 24, 60])
  func rows(rows: Int) throws {
    let lines = statusPage(try report(workers: 500), rows: rows)
    #expect(lines.count < rows)
    #expect(lines.contains { $0.hasSuffix("more workers") })
  }

  @Test("replaces the previous one, line by line")
  func frame() {
    let terminal = Terminal(movesCursor: true, columns: 30, rows: 10)
    var frame = LiveFrame()
    #expect(frame.text(["one", "two"], on: terminal) == "\rone\u{1b}[K\ntwo\u{1b}[K\n\u{1b}[J")
    let long = String(repeating: "x", count: 50)
    #expect(
      frame.text([long], on: terminal)
        == "\u{1b}[2A\r" + String(repeating: "x", count: 29) + "\u{1b}[K\n\u{1b}[J")
    #expect(frame.text([], on: terminal) == "\u{1b}[1A\r\u{1b}[J")
    // The cursor needs a row, too.
    let high = frame.text((1...20).map { "\($0)" }, on: terminal)
    #expect(high.contains("9\u{1b}[K\n") && !high.contains("10"))
  }
}
