import ComdMessages
import ComdWorkerCore
import TestSupport
import Testing

@Suite("A worker's queue")
struct WorkerDeskTests {
  private func assignment(
    _ job: Int64, attempt: Int = 1, model: UInt64 = 1, _ precision: Precision = .f32
  ) -> Assignment {
    Assignment(
      job: JobID(job), attempt: attempt, address: digest(UInt64(job)),
      request: .generation(
        GenerationRequest(
          model: digest(model), prompt: Prompt([.text("job \(job)")]),
          sampling: Sampling(temperature: 0, topP: 1, maxTokens: 1, seed: 1, stops: []),
          precision: precision)))
  }

  private func failure(_ assignment: Assignment) -> JobReport {
    JobReport(
      job: assignment.job, attempt: assignment.attempt, address: assignment.address,
      outcome: .failure(.promptTooLong(tokens: 2, limit: 1)))
  }

  @Test("keeps a result when an acknowledgement of another attempt comes late or twice")
  func lateAcknowledgement() {
    var queue = WorkerJobQueue()
    let (first, second) = (assignment(28), assignment(28, attempt: 2))
    _ = queue.take([first])
    let failed = queue.finish(queue.begin(1).map(failure))
    #expect(queue.acknowledged(failed.map(\.jobAttempt)) == [first.jobAttempt])
    #expect(queue.isClear)

    #expect(queue.take([second]).isEmpty)
    let done = queue.finish(queue.begin(1).map { success($0, "yes") })
    #expect(queue.acknowledged([first.jobAttempt, first.jobAttempt]).isEmpty)
    #expect(queue.unacknowledgedReports == done)
    #expect(!queue.isClear)
    #expect(queue.acknowledged([second.jobAttempt]) == [second.jobAttempt])
    #expect(queue.isClear)
  }

  @Test("retries a job after an unacknowledged failure, and then reports both results")
  func failureBefore() {
    var queue = WorkerJobQueue()
    _ = queue.take([assignment(1)])
    let failed = queue.finish(queue.begin(1).map(failure))
    #expect(queue.take([assignment(1)]) == failed)
    #expect(queue.take([assignment(1, attempt: 2)]).isEmpty)
    let done = queue.finish(queue.begin(1).map { success($0, "yes") })
    #expect(queue.unacknowledgedReports == failed + done)
  }

  @Test("answers any attempt with an existing success")
  func successBefore() {
    let done = success(assignment(1), "yes")
    var queue = WorkerJobQueue(unacknowledged: [done])
    #expect(queue.take([assignment(1, attempt: 3)]) == [done])
    #expect(queue.holding.isEmpty)
  }

  @Test("reports a job under its highest attempt number, in any order of arrival")
  func attempts() {
    var queue = WorkerJobQueue()
    _ = queue.take([assignment(1, attempt: 2), assignment(2)])
    _ = queue.take([assignment(1)])
    let batch = queue.begin(2)
    #expect(batch.map(\.attempt) == [2, 1])
    _ = queue.take([assignment(2, attempt: 4)])
    _ = queue.take([assignment(2, attempt: 3)])
    #expect(queue.finish(batch.map { success($0, "yes") }).map(\.attempt) == [2, 4])
  }

  @Test("starts jobs of one model at a time, in order of arrival")
  func batches() {
    var queue = WorkerJobQueue()
    _ = queue.take([assignment(3), assignment(1, model: 2), assignment(2), assignment(4)])
    let first = queue.begin(2)
    #expect(first.map(\.job) == [JobID(3), JobID(2)])
    #expect(queue.begin(2).isEmpty)
    // A job joins as soon as there is room; another model waits until all jobs have ended.
    _ = queue.finish([success(first[0], "yes")])
    let joined = queue.begin(2)
    #expect(joined.map(\.job) == [JobID(4)])
    _ = queue.finish([success(first[1], "yes")])
    #expect(queue.begin(2).isEmpty)
    #expect(queue.holding == [JobID(1), JobID(4)])
    _ = queue.finish([success(joined[0], "yes")])
    #expect(queue.begin(2).map(\.job) == [JobID(1)])
  }

  @Test("begins jobs of one precision at a time")
  func precisions() {
    var queue = WorkerJobQueue()
    _ = queue.take([assignment(1, .int8), assignment(2), assignment(3, .int8)])
    let first = queue.begin(3)
    #expect(first.map(\.job) == [JobID(1), JobID(3)])
    _ = queue.finish(first.map { success($0, "yes") })
    #expect(queue.begin(3).map(\.job) == [JobID(2)])
  }

  @Test("limits how many jobs join the running model while another model waits")
  func turns() {
    var queue = WorkerJobQueue()
    _ = queue.take([assignment(1, model: 2), assignment(2)])
    var running = queue.begin(2)
    var joined = 0
    for job in 3..<1_000 {
      _ = queue.take([assignment(Int64(job), model: 2)])
      let new = queue.begin(2)
      joined += new.count
      // End the oldest job, so that there is room but the batch is never empty.
      if running.count + new.count > 1 {
        _ = queue.finish([success(running.removeFirst(), "yes")])
      }
      running += new
    }
    #expect(joined == WorkerJobQueue.turnMax - 1)
    _ = queue.finish(running.map { success($0, "yes") })
    #expect(queue.begin(2).map(\.job) == [JobID(2)])
  }

  @Test("drops cancelled jobs unless they are finished")
  func cancelled() {
    var queue = WorkerJobQueue()
    _ = queue.take([assignment(1)])
    let done = queue.finish(queue.begin(1).map { success($0, "yes") })
    _ = queue.take([assignment(2), assignment(3)])
    let batch = queue.begin(1)
    queue.cancel([JobID(1), JobID(2), JobID(3)])
    #expect(queue.holding.isEmpty)
    #expect(queue.finish(batch.map { success($0, "yes") }).isEmpty)
    #expect(queue.unacknowledgedReports == done)
  }
}

extension Assignment {
  fileprivate var jobAttempt: JobAttempt { JobAttempt(job, attempt: attempt) }
}
