import ComdChatTemplates
import ComdExecutors
import ComdCoordinatorRuntime
import ComdCoordinatorCore
import ComdDistillation
import ComdDomain
public import Foundation
import ComdBlobStore
public import Logging
import ComdStore
import ComdTransport

/// Measures how long a coordinator takes to resume a large run, until a worker has received its
/// first assignment. Sockets, keys, store and state machine are real.
public struct RestartTrial: Sendable {
  private let jobs: Int
  private let folder: String
  private let log: Logger

  /// - Parameters:
  ///   - jobs: number of jobs for the teacher; 90 % are done, 100 are leased.
  ///   - folder: a new folder.
  public init(jobs: Int, folder: String, log: Logger) {
    self.jobs = jobs
    self.folder = folder
    self.log = log
  }

  private let lost = WorkerID(name: "w0", incarnation: 1)

  /// Writes the run's folder.
  /// - Parameter onProgress: called with the number of jobs written.
  public func prepare(onProgress: (Int) -> Void = { _ in }) throws {
    let store = try RunStore(folder: folder)
    try store.commit([
      .phase(.answering(1), firstJob: JobID(1)), .workerJoined(lost, kernelSet: "none"),
    ])
    let requests = try trialRequests()
    let batchSize = 10_000
    for start in stride(from: 0, to: jobs, by: batchSize) {
      var changes: [Change] = []
      let instructions = (start..<min(start + batchSize, jobs)).map(instruction)
      try store.fixInputs([.instructions(instructions, iteration: 1)])
      for (number, instruction) in zip(start..., instructions) {
        // The recipe submits the remaining requests when workers are ready for them.
        guard number < jobs * 9 / 10 + 100 else { continue }
        let request = requests.teacherAnswer(to: instruction)
        let job = Job(
          id: JobID(Int64(number + 1)), label: JobArray.teacherAnswers[instruction.id.jobIndex],
          address: Digest(of: request), request: .generation(request))
        changes += [.jobsCreated([job]), .leased(job.id, attempt: 1, to: lost)]
        guard number < jobs * 9 / 10 else { continue }
        let result = GenerationResult(
          text:
            "The person on the left is holding a cup of coffee, because it is cold. (\(number))",
          tokens: Array(repeating: 1_234, count: 24), stop: .stopToken, promptTokens: 640)
        changes.append(
          .accepted(
            JobReport(job: job.id, attempt: 1, address: job.address, outcome: .success(result)),
            from: lost))
      }
      try store.commit(changes)
      onProgress(min(start + batchSize, jobs))
    }
    store.close()
  }

  private func instruction(_ number: Int) -> Instruction {
    Instruction(
      id: InstructionID(Int64(number + 1)), images: [Digest(hashing: "picture \(number / 6)".utf8)],
      text: "What is the person on the left holding, and why? (\(number))", type: .conversation,
      lineage: .imported(record: "\(number / 6)", turn: number % 6))
  }

  /// Starts a coordinator on the folder while workers are trying to reach the previous one.
  ///
  /// - Parameters:
  ///   - onAway: called with the workers' access files while no coordinator is running; returns
  ///     when the workers have tried to connect for a while.
  ///   - firstAssignment: returns the time at which a worker received its first assignment.
  /// - Returns: the time from the coordinator's start to the first assignment.
  public func run(
    workers: [String], onAway: ([String]) async throws -> Void,
    firstAssignment: @escaping @Sendable () async throws -> Date
  ) async throws -> Duration {
    func keyRing(_ endpoint: String) throws -> KeyRing {
      try KeyRing.make(
        folder: folder + "/keys", workers: workers, control: endpoint, bulk: endpoint)
    }
    let before = try MessageServer(endpoint: "tcp://127.0.0.1:*", security: .plainForBenchmarks)
    await before.close()
    let keys = try keyRing(before.endpoint)
    try await onAway(workers.map { keys.accessPath(worker: $0) })

    let start = Date()
    let store = try RunStore(folder: folder)
    let control = try MessageServer(
      endpoint: before.endpoint,
      security: .curve(keys.keys, AllowList(keys.allowList(without: []))))
    let loop = try ClusterLoop.trial(store, control, log)
    let assigned = try await running(firstAssignment) {
      try await running {
        try await loop.run { try await answer($0.store.instructions(iteration: 1), in: $0) }
      } until: {
        try await loop.serve(control)
      }
    }
    await control.close()
    store.close()
    return .seconds(assigned.timeIntervalSince(start))
  }
}
