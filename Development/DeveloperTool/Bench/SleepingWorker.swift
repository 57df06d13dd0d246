import ArgumentParser
import ComdBasics
import ComdKernels
import ComdMessages
import ComdPlatform
import ComdTransformer
import ComdWire
import ComdWorkerRuntime
import Foundation
import Logging

struct SleepingWorker: AsyncParsableCommand {
  static let configuration: CommandConfiguration = CommandConfiguration(
    commandName: "sleeping-worker",
    abstract: "A worker that takes as long for a tiny student as it would for a real one.",
    discussion: """
      It sleeps for the difference, so that many workers can share a few cores. All times are in \
      seconds. Benchmarks/scaling/cluster.py starts these workers.

      Example:
        comd-dev bench sleeping-worker --access w1.access --dir w1 \\
          --encode 0.85 --answer 0.04 --train-image 0.3 --train-answer 0.08
      """)

  @Option(help: "The worker's access file.")
  var access: String
  @Option(help: "The worker's folder.")
  var dir: String
  @Option(help: "The time to encode an image.")
  var encode: Double
  @Option(help: "The time to answer a request about an encoded image.")
  var answer: Double
  @Option(help: "The time to train on a sample's encoded image.")
  var trainImage: Double
  @Option(help: "The time to train on a question with an answer of one token.")
  var trainAnswer: Double

  func run() async throws {
    var options = WorkerOptions(access: try AccessFile(reading: access), folder: dir, threads: 1)
    options.wrapper = Pace(times: self)
    var log = Logger(label: "worker")
    log.logLevel = .warning
    _ = try await WorkerService(options, log: log).run()
  }
}

/// The time of one machine, which does one thing after another.
private final class Pace: EngineWrapper {
  let times: SleepingWorker
  private let freeAt: Mutex<ContinuousClock.Instant> = Mutex(.now)
  private let encoded: Mutex<Set<Digest>> = Mutex([])

  init(times: SleepingWorker) { self.times = times }

  func wrap(_ backend: any Backend) -> any Backend { PacedBackend(backend: backend, pace: self) }

  func wrap(_ objective: any TrainingObjective, images: [[Digest]]) -> any TrainingObjective {
    PacedObjective(objective, images: images, pace: self)
  }

  /// The seconds to encode those of the images that this worker has not seen yet.
  func encode(_ images: [Digest]) -> Double {
    times.encode * Double(encoded.withLock { known in images.count { known.insert($0).inserted } })
  }

  /// When a request that arrives now is answered.
  func end(ofRequestAbout images: [Digest]) -> ContinuousClock.Instant {
    let seconds = encode(images) + times.answer
    return freeAt.withLock { freeAt in
      freeAt = max(freeAt, .now) + .seconds(seconds)
      return freeAt
    }
  }
}

private struct PacedBackend: Backend {
  let backend: any Backend
  let pace: Pace

  var capacity: Int { get async { await backend.capacity } }

  func answer(_ request: GenerationRequest, images: [InputImage]) async throws -> Reply {
    let end = pace.end(ofRequestAbout: images.map(\.digest))
    let reply = try await backend.answer(request, images: images)
    try await Task.sleep(until: end)
    return reply
  }
}

private final class PacedObjective: TrainingObjective {
  private let objective: any TrainingObjective
  private let images: [[Digest]]
  private let pace: Pace

  init(_ objective: any TrainingObjective, images: [[Digest]], pace: Pace) {
    self.objective = objective
    self.images = images
    self.pace = pace
  }

  var weights: FloatBuffer { objective.weights }
  var projectorCount: Int { objective.projectorCount }
  var layout: UInt64 { objective.layout }
  var sampleCount: Int { objective.sampleCount }
  var validationCount: Int { objective.validationCount }

  func gradient(of samples: [Int], step: Int, into gradient: FloatBuffer?, finished: Finished?)
    throws -> LossSum
  {
    let start = Date()
    let forImages =
      pace.encode(samples.flatMap { images[$0] }) + Double(samples.count) * pace.times.trainImage
    func wait(for loss: LossSum) {
      // An answer of one token has a second one, which ends it.
      let seconds = forImages + Double(loss.tokens) / 2 * pace.times.trainAnswer
      usleep(UInt32(1e6 * max(0, seconds + start.timeIntervalSinceNow)))
    }
    let loss = try objective.gradient(of: samples, step: step, into: gradient) {
      range, part, loss in
      wait(for: loss)
      finished?(range, part, loss)
    }
    wait(for: loss)
    return loss
  }

  func validationLoss(of samples: [Int], step: Int) throws -> LossSum {
    try objective.validationLoss(of: samples, step: step)
  }

  func takeWork() -> (cost: WorkCost, skippedAnswers: Int) { objective.takeWork() }

  func exporter() -> @Sendable (String) throws -> Void { objective.exporter() }
}
