import ComdMessages
import ComdPlatform
import ComdWire
import Foundation

/// What a worker is doing, for its heartbeats, which read it while the worker computes.
final class Activity: Sendable {
  private let words = Mutex("")
  private let status = Mutex<(id: TrainingID, status: TrainingStatus)?>(nil)

  /// For people, such as model loading or fine-tuning progress; empty if there is nothing to say.
  var text: String {
    get { words.withLock { $0 } }
    set { words.withLock { $0 = newValue } }
  }

  var training: (id: TrainingID, status: TrainingStatus)? {
    get { status.withLock { $0 } }
    set { status.withLock { $0 = newValue } }
  }
}

/// Sends regular heartbeats, which report that this worker is alive and which jobs it holds.
///
/// It has its own thread, so that neither a slow disk, a busy thread pool nor a change of the
/// system clock makes a live worker look dead. Call `hold` whenever the worker's jobs change.
final class HeartbeatSender: Sendable {
  private struct State {
    var holding: [JobID] = []
    var credit = 0
    var busy = Duration.zero
    var sequence: UInt64 = 0
    /// Nil until the coordinator has welcomed the worker.
    var every: Duration?
    var hasEnded = false
  }
  private let state = Mutex(State())
  private let woken = ThreadSignal()
  private let control: MessageClient
  private let activity: Activity

  init(control: MessageClient, activity: Activity) {
    self.control = control
    self.activity = activity
    let thread = Thread { self.run() }
    thread.name = "heartbeats"
    thread.start()
  }

  /// Call this after each welcome from the coordinator. The first heartbeat is sent at once.
  func begin(every: Duration) {
    state.withLock { $0.every = every }
    woken.ring()
  }

  /// Sets the jobs and the credit that the next heartbeats report.
  func hold(_ jobs: [JobID], credit: Int) {
    state.withLock {
      $0.holding = jobs
      $0.credit = credit
    }
  }

  func worked(_ duration: Duration) { state.withLock { $0.busy += duration } }

  func end() {
    state.withLock { $0.hasEnded = true }
    woken.ring()
  }

  private func run() {
    while true {
      let (hasEnded, every) = state.withLock { ($0.hasEnded, $0.every) }
      if hasEnded { return }
      guard let every else {
        woken.wait()
        continue
      }
      beat()
      woken.wait(for: every)
    }
  }

  /// Errors are ignored: if a heartbeat cannot be sent, there is no connection to keep alive.
  private func beat() {
    let training = activity.training
    let text = activity.text
    let heartbeat = state.withLock { state in
      state.sequence += 1
      return Heartbeat(
        sequence: state.sequence, holding: state.holding, credit: state.credit,
        busyMilliseconds: state.busy.milliseconds, training: training?.id,
        trainingStatus: training?.status, activity: text)
    }
    try? control.send([Frame(encode(WorkerMessage.heartbeat(heartbeat)))])
  }
}
