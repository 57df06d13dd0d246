import Dispatch

/// Runs an actor or a task on a thread that is not in Swift's cooperative pool.
///
/// For blocking work, such as fsync or seconds of computing without a suspension, which would delay
/// the heartbeats if it ran in the shared pool. Also for work that must not wait for a free thread
/// there.
public final class ThreadExecutor: SerialExecutor, TaskExecutor {
  private let queue: DispatchQueue

  public init(label: String) { queue = DispatchQueue(label: label) }

  public func enqueue(_ job: consuming ExecutorJob) {
    let job = UnownedJob(job)
    queue.async {
      job.runSynchronously(
        isolatedTo: self.asUnownedSerialExecutor(), taskExecutor: self.asUnownedTaskExecutor())
    }
  }
}
