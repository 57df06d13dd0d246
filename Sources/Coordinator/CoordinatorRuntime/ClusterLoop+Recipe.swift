package import ComdCoordinatorCore
package import ComdMessages
import ComdPlatform

/// The state machine has been replaced, so the recipe has to run from the top.
struct Restarted: Error {}

/// What the state machine has for the recipe, until the recipe takes it.
struct RecipeInbox {
  var jobs: [EndedJob] = []
  var student: TrainingExport?
  /// `RunFailure` or `Restarted`, which each of the recipe's calls then throws.
  var interruption: (any Error)?
}

// The recipe's calls become events of the state machine.
extension ClusterLoop: Cluster {
  /// Runs a recipe to its end, and again from the top whenever a faulty worker is excluded.
  ///
  /// It has a thread of its own, because a recipe reads files and computes without suspending.
  ///
  /// - Throws: the recipe's error, or `RunFailure.tainted`.
  package nonisolated func run(_ recipe: @Sendable (RunContext) async throws -> Void) async throws {
    try await withTaskExecutorPreference(ThreadExecutor(label: "recipe")) {
      while true {
        try await beginRecipe()
        do {
          return try await recipe(RunContext(store: store, cluster: self, progress: recipeProgress))
        } catch {
          // A recipe may have wrapped `Restarted` in an error of its own.
          guard await inbox.interruption is Restarted else { throw error }
        }
      }
    }
  }

  package func enter(_ phase: RunPhase, keepsJobs: Bool) throws {
    inbox.jobs = []
    try handleForRecipe(.phaseBegan(phase, keepsJobs: keepsJobs))
  }

  package func submit(_ requests: [LabeledRequest], outlook: JobOutlook) throws -> Int {
    prefetchQueue.remove(requests)
    try handleForRecipe(.submitted(requests, outlook))
    return machine.window
  }

  package func prefetch(_ requests: [LabeledRequest]) { prefetchQueue.add(requests) }

  /// Requests for an endpoint that has room for `count` more; none while its own jobs wait.
  func takePrefetches(_ count: Int, for model: Digest) -> [LabeledRequest] {
    machine.leavesIdle(model) ? prefetchQueue.take(count, for: model) : []
  }

  package func endedJobs() async throws -> [EndedJob] {
    try await waitForInbox { !$0.jobs.isEmpty }
    defer { inbox.jobs = [] }
    return inbox.jobs
  }

  package func train(_ plan: TrainingPlan) async throws -> TrainingExport {
    try handleForRecipe(.trainingRequested(plan))
    try await waitForInbox { $0.student?.training == plan.training }
    guard let student = inbox.student else { preconditionFailure("the student has arrived") }
    inbox.student = nil
    return student
  }

  package func summary() -> PhaseSummary { machine.summary }

  private func beginRecipe() throws {
    if let failure = machine.failure { throw failure }
    inbox.interruption = nil
  }

  private func handleForRecipe(_ event: Event) throws {
    if let interruption = inbox.interruption { throw interruption }
    try handle(event)
    if let interruption = inbox.interruption { throw interruption }
  }

  private func waitForInbox(until isReady: (RecipeInbox) -> Bool) async throws {
    while true {
      if let interruption = inbox.interruption { throw interruption }
      if isReady(inbox) { return }
      await inboxChanged.wait()
      try Task.checkCancellation()
    }
  }
}
