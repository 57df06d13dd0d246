import ComdMessages

/// What a simulated run computes. It stands for no method, but uses everything that the coordinator
/// offers to a recipe. `SimulatedRecipe` executes it.
struct Workload: Sendable {
  /// The input of one request.
  struct Item: Hashable, Sendable {
    var text: String
    var image: Digest?
  }

  /// What a phase stores when it ends, and what the next phase starts from.
  struct Decision: Hashable, Sendable {
    var items: [Item]
    var student: Digest
    /// A hash of all replies so far. It is the dataset of the next training run, so one wrong reply
    /// changes every later student.
    var replies: Digest
    /// The size of that dataset.
    var samples: Int
  }

  enum Work: Sendable {
    /// Sends these items to the teacher. Any number of them may be quarantined.
    case tryOut([Item])
    /// Sends all items to the teacher. These phases share one array, so each finds the jobs of the
    /// earlier ones.
    case ask
    case train(TrainingID, TrainingArguments)
    /// Sends all items to the student. Each reply leads to up to two requests to the teacher, and
    /// some of their replies become new items.
    case followUp
  }

  struct Phase: Sendable {
    var name: RunPhase
    var work: Work
    /// False if the phase discards its unfinished jobs after a restart.
    var keepsJobs = true
    /// The number of further requests that the phase sends, but does not wait for.
    var abandoned = 0
  }

  let teacher = simulatedDigest("teacher")
  var start: Decision
  var phases: [Phase]

  /// The training runs, in order.
  var trainings: [TrainingID] {
    phases.compactMap { phase in
      if case .train(let id, _) = phase.work { id } else { nil }
    }
  }

  // MARK: Requests

  /// The requests with which a phase begins. The abandoned ones are last.
  func requests(of phase: Phase, after decision: Decision) -> [(JobLabel, GenerationRequest)] {
    func requests(_ array: JobArray, _ model: Digest, _ items: [Item])
      -> [(JobLabel, GenerationRequest)]
    {
      items.enumerated().map { (array[$0], Self.request(to: model, $1)) }
    }
    let own = JobArray(phase.name.name, role: .student)
    let awaited: [(JobLabel, GenerationRequest)] =
      switch phase.work {
      case .tryOut(let items): requests(JobArray("trials", role: .teacher), teacher, items)
      case .ask: requests(JobArray("items", role: .teacher), teacher, decision.items)
      case .followUp: requests(own, decision.student, decision.items)
      case .train: []
      }
    let abandoned = (0..<phase.abandoned).map { Item(text: "\(phase.name.name): spare \($0)") }
    return awaited + requests(Self.abandoned(in: phase), teacher, abandoned)
  }

  /// The requests that depend on a reply. There are few different ones, so that some are equal.
  func requests(after reply: String, to label: JobLabel, in phase: Phase)
    -> [(JobLabel, GenerationRequest)]
  {
    guard case .followUp = phase.work, label.array.role == .student else { return [] }
    var random = SeededRandom(seed: fnv1a(reply.utf8))
    return (0..<random.below(3)).map { number in
      let item = Item(text: "\(phase.name.name): about reply \(random.below(24))")
      return (Self.dependent(in: phase)[2 * label.index + number], Self.request(to: teacher, item))
    }
  }

  static func abandoned(in phase: Phase) -> JobArray {
    JobArray("abandoned in \(phase.name.name)", role: .teacher)
  }

  private static func dependent(in phase: Phase) -> JobArray {
    JobArray("dependent in \(phase.name.name)", role: .teacher)
  }

  private static func request(to model: Digest, _ item: Item) -> GenerationRequest {
    let image = item.image.map { [PromptPart.image($0)] } ?? []
    return GenerationRequest(
      model: model, prompt: Prompt(image + [.text(item.text)]),
      sampling: Sampling(temperature: 0.5, maxTokens: 12, seed: 1))
  }

  // MARK: Decisions

  /// What a phase makes of its replies, in whichever order they have arrived.
  ///
  /// - Parameter replies: the texts of the jobs that were not quarantined.
  func decision(of phase: Phase, after before: Decision, replies: [JobLabel: String]) -> Decision {
    let sorted = replies.sorted {
      ($0.key.array.name, $0.key.index) < ($1.key.array.name, $1.key.index)
    }
    let words = sorted.flatMap { [UInt64($0.key.index), fnv1a($0.value.utf8)] }
    var decision = before
    decision.replies = simulatedDigest("replies", [before.replies.words.0] + words)
    decision.samples = min(replies.count, Self.samplesMax)
    let dependent = Self.dependent(in: phase)
    decision.items += sorted.filter { $0.key.array == dependent }.prefix(4).map {
      Item(text: "new item from \($0.value)")
    }
    return decision
  }

  /// More would only make a history longer.
  private static let samplesMax = 18

  func plan(_ id: TrainingID, _ arguments: TrainingArguments, after decision: Decision)
    -> TrainingPlan
  {
    TrainingPlan(
      training: id, model: decision.student, dataset: decision.replies, arguments: arguments,
      stepsTotal: arguments.steps(samples: max(1, decision.samples)), checkpoint: nil)
  }
}
