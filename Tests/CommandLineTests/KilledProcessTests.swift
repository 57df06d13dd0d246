import ClusterFixtures
import ComdCoordinatorRuntime
import ComdStore
import Foundation
import Testing

@testable import Comd
@testable import ComdSharedSteps
@testable import CommandLineTool

@Suite("A run whose processes are killed", .timeLimit(.minutes(20)))
struct KilledProcessTests {
  @Test("resumes when its coordinator is restarted, and repeats nothing")
  func coordinator() async throws {
    // The last assessment is so short that the run could end before the kill.
    let trial = try Trial(instructions: 64, iterations: 2)
    defer { trial.cluster.remove() }
    let expected = try await trial.undisturbed()
    let keys = try await trial.makeKeys()
    let workers = [try trial.worker("w1", keys: keys), try trial.worker("w2", keys: keys)]
    var history = RunHistory()
    var killedIn: [String] = []
    // During jobs, during training steps, and during jobs again. A coordinator that was killed late
    // may already have passed the next of these points.
    for (phase, event) in [
      ("answering 1", "accepted"), ("tuning 1", "fine-tuning 1 checkpoint at step 2"),
      ("judge-check", "accepted"), ("assessing 1", "accepted"),
    ] where !history.phases.contains(Substring(phase)) {
      let texts = ["durable: phase \(phase)", event]
      let process = try trial.coordinator(Reaction(texts: texts) { kill($0, SIGKILL) })
      let status = await process.end().status
      let said = await process.said()
      if status == -SIGKILL { killedIn.append(phase) }
      #expect(status == -SIGKILL || status == 0, "\(phase): \(said.suffix(3))")
      add(said, to: &history)
    }
    let last = try trial.coordinator()
    #expect(await last.end().status == 0)
    add(await last.said(), to: &history)
    #expect(killedIn.contains("tuning 1"), "killed in \(killedIn)")
    #expect(!history.accepted.isEmpty && !history.steps.isEmpty)
    #expect(history.accepted.values.allSatisfy { $0 == 1 })
    #expect(history.steps.values.allSatisfy { $0 == 1 })
    // Each killed coordinator may have committed at most one loop turn without logging it.
    let report = try RunReport(runFolder: trial.run)
    let steps = try #require(report.iterations.first?.fineTuning?.steps)
    let missing = steps - history.stepCount(of: "fine-tuning 1")
    #expect(missing >= 0 && missing <= killedIn.count, "\(missing) of \(steps)")
    #expect(report.jobs?.lost == 0)
    #expect(try Student(of: trial.run) == expected)
    // The workers exit when the run ends.
    for worker in workers { #expect(await worker.end().status == 0) }
  }

  /// Adds the log of one more coordinator, which must not request jobs accepted before it.
  private func add(_ lines: [String], to history: inout RunHistory) {
    #expect(Set(RunHistory(lines).leased.keys).isDisjoint(with: history.accepted.keys))
    history.add(lines)
  }

  @Test("that loses one of three workers during fine-tuning produces the same student")
  func worker() async throws {
    let trial = try Trial(instructions: 64, finetune: "num_train_epochs: 4,")
    defer { trial.cluster.remove() }
    // On a busy machine, pretraining could exclude w2 as a straggler, for longer than the run.
    try trial.cluster.removeCaptions()
    let expected = try await trial.undisturbed()
    let folder = trial.run
    // The worker has contributed to a committed step.
    let texts = ["durable: phase tuning 1", "opened for w2", "durable: fine-tuning 1 step"]
    let run = try trial.wholeRun(
      workers: 3, reaction: Reaction(texts: texts) { _ in killWorker("w2", of: folder) })
    #expect(await run.end().status == 0)
    let said = await run.said()
    #expect(said.contains { $0.contains("w2") && $0.contains("ended by signal 9") })
    let lost = try #require(said.firstIndex { $0.contains("w2#") && $0.contains(" left: ") })
    #expect(said[lost...].contains { $0.contains("durable: fine-tuning 1 gave model") })
    let fineTuning = RunHistory(said).members.filter { $0.key.hasPrefix("fine-tuning 1") }
    #expect(fineTuning.values.contains { $0.contains("w2") && $0.count > 1 }, "\(fineTuning)")
    #expect(fineTuning.values.contains { !$0.contains("w2") }, "\(fineTuning)")
    #expect(try Student(of: trial.run) == expected)
  }

  @Test("admits a worker that joins during fine-tuning, and produces the same student")
  func joining() async throws {
    // Enough steps for the new worker to be admitted, even on a busy machine.
    let trial = try Trial(instructions: 240)
    defer { trial.cluster.remove() }
    let expected = try await trial.undisturbed()
    let late = Shared()
    // The others are paused until the new worker has its model and samples, so that training is
    // still in progress however long that takes.
    let others: @Sendable (Int32) -> Void = { signal in
      for name in ["w1", "w2"] { signalWorker(name, of: trial.run, signal) }
    }
    let texts = ["durable: phase tuning 1", "fine-tuning 1 step 2 committed"]
    let run = try trial.wholeRun(
      workers: 2,
      reaction: Reaction(texts: texts) { _ in
        others(SIGSTOP)
        late.start {
          try trial.worker(
            "w3", keys: trial.run + "/keys",
            reaction: Reaction(texts: ["fine-tuning 1: ready at step"]) { _ in others(SIGCONT) })
        }
      })
    #expect(await run.end().status == 0)
    let joined = try #require(late.started)
    #expect(await joined.end().status == 0)
    let loaded = await joined.said().compactMap { line in
      line.firstMatch(of: /fine-tuning 1: ready at step (\d+)/).flatMap { Int($0.1) }
    }
    // The new worker started from mid-training weights that it received from the others.
    #expect(loaded.contains { $0 > 2 }, "\(loaded)")
    let members = RunHistory(await run.said()).members
    #expect(members.values.contains { $0.contains("w3") && $0.count > 1 }, "\(members)")
    #expect(try Student(of: trial.run) == expected)
  }

  @Test("readmits its only worker, killed just before reporting, and repeats nothing")
  func restarted() async throws {
    let trial = try Trial(instructions: 32)
    defer { trial.cluster.remove() }
    let expected = try await trial.undisturbed()
    let keys = try await trial.makeKeys()
    let coordinator = try trial.coordinator()
    let pid = coordinator.pid
    let texts = ["joined", "results kept"]
    let killed = try trial.worker(
      "w1", keys: keys, log: "debug",
      reaction: Reaction(texts: texts) { worker in
        kill(pid, SIGSTOP)
        kill(worker, SIGKILL)
      })
    #expect(await killed.end().status == -SIGKILL)
    let again = try trial.worker(
      "w1", keys: keys,
      reaction: Reaction(texts: ["waiting for the coordinator"]) { _ in kill(pid, SIGCONT) })
    #expect(await coordinator.end().status == 0)
    #expect(await again.end().status == 0)
    let said = await coordinator.said()
    #expect(said.count { $0.contains("durable: w1#") && $0.hasSuffix(" joined") } == 2)
    #expect(RunHistory(said).accepted.values.allSatisfy { $0 == 1 })
    #expect(try RunReport(runFolder: trial.run).jobs?.lost == 0)
    #expect(try Student(of: trial.run) == expected)
  }

  @Test("leaves no worker behind, not even one that starts after its parent has exited")
  func orphan() async throws {
    let trial = try Trial(instructions: 12)
    defer { trial.cluster.remove() }
    let keys = try await trial.makeKeys()
    // Its actual parent is this process, not the process ID that it is given.
    let orphan = try trial.start(
      "worker", "--access", "\(keys)/workers/w1.access", "--dir", trial.run + "/w1",
      "--exit-with", "\(Int32.max)")
    #expect(await orphan.end().status == 130)
    #expect(await orphan.said().contains { $0.contains("parent process has exited") })
  }

  @Test("exits immediately on a second stop request, without waiting for a stalled worker")
  func askedTwice() async throws {
    let trial = try Trial(instructions: 12)
    defer { trial.cluster.remove() }
    let folder = trial.run
    let joined = Reaction(texts: ["joined"]) { run in
      signalWorker("w1", of: folder, SIGSTOP)
      kill(run, SIGTERM)
    }
    let stopping = Reaction(texts: ["finishing work in progress"]) { kill($0, SIGINT) }
    let run = try trial.start(
      "run", "--config", trial.cluster.config, "--dir", folder, "--workers", "1",
      reaction: joined.then(stopping))
    #expect(await run.end().status == 130)
    let worker = try #require(try workerProcesses(of: folder)["w1"])
    // Only a stop that waits would see the worker exit; the system terminates the worker when no
    // process is left to continue it.
    #expect(await !run.said().contains { $0.contains("w1") && $0.contains("ended") })
    kill(worker, SIGKILL)
  }

  @Test("shuts down gracefully if SIGTERM arrives twice, from a supervisor and from its shell")
  func repeatedSignal() async throws {
    let trial = try Trial(instructions: 12)
    defer { trial.cluster.remove() }
    let joined = Reaction(texts: ["joined"]) { kill($0, SIGTERM) }
    let stopping = Reaction(texts: ["finishing work in progress"]) { kill($0, SIGTERM) }
    let run = try trial.start(
      "run", "--config", trial.cluster.config, "--dir", trial.run, "--workers", "1",
      reaction: joined.then(stopping))
    #expect(await run.end().status == 130)
    // Exit code 6 would mean that the coordinator was killed.
    #expect(try await trial.start("status", "--dir", trial.run).end().status == 5)
  }
}
