import ComdCoordinatorCore
import ComdMessages

/// Executes a `Workload` as a recipe would through `RunContext` and `RequestStream`, which are
/// async and so cannot be simulated.
///
/// Like a recipe, it has no memory but the store: after a crash or the exclusion of a faulty
/// worker, a new one starts at the first phase, and skips the phases whose decisions are stored. It
/// makes one call at a time.
struct SimulatedRecipe {
  enum Input: Hashable {
    /// The run's inputs have been read, or the last call has returned.
    case resumed
    case jobsEnded([EndedJob])
    case trained(TrainingExport)
  }

  enum Action {
    /// Followed by `Input.resumed` once the event's changes are durable.
    case call(Event)
    /// Followed by `Input.resumed`.
    case decide(RunPhase, Workload.Decision)
    /// See `RunStore.discard`.
    case discard([JobID])
    case finish
    case fail(RunFailure)
  }

  private enum Stage {
    case betweenPhases
    case entering
    case requesting
    case training(TrainingID)
    case finishing
  }

  private let workload: Workload
  private let bug: PlantedBug?
  /// The phases that have not ended, the current one first.
  private var phases: ArraySlice<Workload.Phase>
  private var decision: Workload.Decision
  private var stage = Stage.betweenPhases
  private var isInCall = true
  private var stream = SimulatedStream()
  private var student: TrainingExport?

  init(_ workload: Workload, bug: PlantedBug?) {
    self.workload = workload
    self.bug = bug
    phases = workload.phases[...]
    decision = workload.start
  }

  mutating func handle(_ input: Input, store: StoreModel, machine: RunMachine) -> [Action] {
    switch input {
    case .resumed: isInCall = false
    case .jobsEnded(let jobs): stream.receive(jobs)
    case .trained(let export): student = export
    }
    if isInCall { return [] }
    let actions = advance(store, machine)
    isInCall = !actions.isEmpty
    return actions
  }

  /// Returns no action if it has to wait for jobs or for a student.
  private mutating func advance(_ store: StoreModel, _ machine: RunMachine) -> [Action] {
    switch stage {
    case .betweenPhases: return [enterNextPhase(store)]
    case .entering:
      let phase = phases[phases.startIndex]
      if case .train(let id, let arguments) = phase.work { return [train(id, arguments, store)] }
      stream = SimulatedStream(workload.requests(of: phase, after: decision).map(labeled))
      stage = .requesting
      return request(store, machine)
    case .requesting: return request(store, machine)
    case .training(let id):
      guard let student, student.training == id else { return [] }
      decision.student = student.model
      return [endPhase()]
    case .finishing: return [.finish]
    }
  }

  private mutating func enterNextPhase(_ store: StoreModel) -> Action {
    while let phase = phases.first {
      guard let stored = store.decision(of: phase.name) else {
        stage = .entering
        return .call(.phaseBegan(phase.name, keepsJobs: phase.keepsJobs))
      }
      decision = stored
      phases.removeFirst()
    }
    stage = .finishing
    return .call(.phaseBegan(.finished))
  }

  private mutating func endPhase() -> Action {
    stage = .betweenPhases
    return .decide(phases.removeFirst().name, decision)
  }

  private mutating func train(_ id: TrainingID, _ arguments: TrainingArguments, _ store: StoreModel)
    -> Action
  {
    stage = .training(id)
    if let begun = store.trainings[id] {
      return .call(.trainingRequested(begun.plan))
    }
    if bug == .skipTraining, id == workload.trainings.last { return endPhase() }
    return .call(.trainingRequested(workload.plan(id, arguments, after: decision)))
  }

  private mutating func request(_ store: StoreModel, _ machine: RunMachine) -> [Action] {
    let phase = phases[phases.startIndex]
    let abandoned = Workload.abandoned(in: phase)
    for (label, text) in stream.takeNewReplies() {
      stream.add(workload.requests(after: text, to: label, in: phase).map(labeled))
    }
    let toleratesFailures = if case .tryOut = phase.work { true } else { false }
    if stream.mustSubmit {
      let usesRepliesAtOnce = if case .followUp = phase.work { true } else { false }
      return stream.submit(
        store, window: machine.window, usesRepliesAtOnce: usesRepliesAtOnce,
        toleratesFailures: toleratesFailures)
    }
    guard stream.hasEnded(except: abandoned) else { return [] }
    let replies = stream.replies.filter { $0.key.array != abandoned }
    if replies.isEmpty, !toleratesFailures { return [.fail(.noUsableResults(machine.summary))] }
    decision = workload.decision(of: phase, after: decision, replies: replies)
    return [endPhase()]
  }

  private func labeled(_ label: JobLabel, _ request: GenerationRequest) -> LabeledRequest {
    let address =
      bug == .coarseAddress ? coarseAddress(request) : simulatedDigest(request.canonicalBytes)
    return LabeledRequest(label, request, address: address)
  }
}

/// The requests of one phase. It follows the rules of `RequestStream`.
private struct SimulatedStream {
  /// The texts of all results so far.
  private(set) var replies: [JobLabel: String] = [:]
  private var newReplies: [(JobLabel, String)] = []
  private var unsent: ArraySlice<LabeledRequest>
  /// Requests that are sent at once, whether or not the window has room.
  private var added: [LabeledRequest] = []
  /// The addresses of the requests whose jobs are unfinished.
  private var awaited: [JobLabel: Digest] = [:]
  /// Whether a job has ended since the last submission.
  private var hasNews = true
  /// The first submission is empty, and only asks for the window.
  private var knowsWindow = false

  init(_ requests: [LabeledRequest] = []) { unsent = requests[...] }

  var mustSubmit: Bool { hasNews || (awaited.isEmpty && !unsent.isEmpty) }

  func hasEnded(except array: JobArray) -> Bool {
    awaited.keys.allSatisfy { $0.array == array } && unsent.allSatisfy { $0.label.array == array }
  }

  mutating func add(_ requests: [LabeledRequest]) { added += requests }

  mutating func takeNewReplies() -> [(JobLabel, String)] {
    defer { newReplies = [] }
    return newReplies
  }

  /// A job from before a restart may end before its request is sent. It is ignored here, and
  /// `submit` finds it in the store.
  mutating func receive(_ jobs: [EndedJob]) {
    for job in jobs where awaited[job.label] == job.address {
      awaited[job.label] = nil
      hasNews = true
      if case .success(let result) = job.outcome { keep(result, of: job.label) }
    }
  }

  /// Sends the added requests and as many others as the window has room for, unless their jobs are
  /// stored.
  mutating func submit(
    _ store: StoreModel, window: Int, usesRepliesAtOnce: Bool, toleratesFailures: Bool
  ) -> [SimulatedRecipe.Action] {
    let free = window - awaited.count - added.count
    let hasRoom = knowsWindow && free >= min(unsent.count, (window + 3) / 4)
    let count = hasRoom ? min(free, unsent.count) : 0
    let requests = added + unsent.prefix(count)
    unsent.removeFirst(count)
    added = []
    hasNews = false
    knowsWindow = true
    var new: [LabeledRequest] = []
    var outdated: [JobID] = []
    for request in requests {
      guard let job = store.job(labeled: request.label) else {
        new.append(request)
        continue
      }
      switch (job.state, isSameRequest: job.address == request.address) {
      case (.unfinished, isSameRequest: true): awaited[request.label] = request.address
      case (.done(let result), isSameRequest: true): keep(result, of: request.label)
      case (.quarantined, isSameRequest: true): hasNews = true
      case (_, isSameRequest: false):
        outdated.append(job.id)
        new.append(request)
      }
    }
    for request in new { awaited[request.label] = request.address }
    let outlook = JobOutlook(
      unsubmitted: unsent.count, toleratesFailures: toleratesFailures,
      usesResults: usesRepliesAtOnce || awaited.isEmpty && unsent.isEmpty)
    return [.discard(outdated), .call(.submitted(new, outlook))]
  }

  private mutating func keep(_ result: GenerationResult, of label: JobLabel) {
    replies[label] = result.text
    newReplies.append((label, result.text))
    hasNews = true
  }
}

/// The planted bug `coarseAddress`: the text of the prompt is not part of the address.
private func coarseAddress(_ request: GenerationRequest) -> Digest {
  simulatedDigest(request.model.bytes + (request.prompt.image?.bytes ?? []))
}
