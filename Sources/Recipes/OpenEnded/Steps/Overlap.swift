import ComdCoordinatorRuntime
import ComdData
import ComdMessages
import ComdOpenEndedRules
import ComdSettings
import ComdSharedRules
import ComdSharedSteps
import ComdStore
import ComdTransformer

/// Starts the work of later phases early, so that neither an endpoint nor the workers wait for the
/// other. No result depends on it.
struct Overlap {
  private let run: RunContext
  private let inputs: RunInputs
  private let plan: InstructionPlan

  /// Workers cache the outputs of a vision encoder that takes this many FLOPs for a photograph.
  private static let encoderOperationsMin = 1e10

  private var settings: RunSettings { inputs.settings }

  init(_ run: RunContext, _ inputs: RunInputs, plan: InstructionPlan) {
    self.run = run
    self.inputs = inputs
    self.plan = plan
  }

  /// Under a budget, or a limit that was lowered, the order of the phases decides what is paid for.
  private var mayPrefetch: Bool {
    guard settings.endpoints[.teacher] != nil, settings.budget == nil else { return false }
    return settings.method.maxTeacherRequests ?? .max >= plan.requests?.limit ?? .max
  }

  /// See `RunContext.prefetch`.
  func prefetch(_ requests: @autoclosure () throws -> Requests) async throws {
    if mayPrefetch { try await run.prefetch(requests()) }
  }

  /// Prefetches the teacher's answers to the user's validation questions.
  func prefetchValidationAnswers() async throws {
    let set = inputs.validationIndex
    let questions = settings.validationQuestions(plan.validation)
    try await prefetch(
      Requests(.evaluation(.teacher, set: set, iteration: 0), count: questions.items.count) {
        [inputs] item in
        inputs.requests.evaluation(
          item: item, of: questions, at: set, by: .teacher, model: inputs.models.teacher,
          iteration: 0)
      })
  }

  /// Has the workers encode these images, in this order, while the phase waits for an endpoint.
  func encode(_ images: @autoclosure () -> [Digest]) async throws {
    guard settings.endpoints[.teacher] != nil, !settings.isExternal(.student),
      settings.engine == nil, !settings.finetune.trained.includesVision,
      let cost = try? outlineForForecast(settings).cost(of: SampleShape.typical.size),
      cost.tower >= Self.encoderOperationsMin
    else { return }
    var seen: Set<Digest> = []
    let distinct = images().filter { seen.insert($0).inserted }
    try await run.occupyWorkers(
      with: Requests(.encodedImages, for: distinct, index: \.jobIndex) { [inputs] image in
        let question = Instruction(
          id: InstructionID(0), images: [image], text: "?", type: .conversation,
          lineage: .imported(record: "", turn: 0))
        return inputs.requests.greedyAnswer(of: inputs.models.student, to: question, within: 1)
      })
  }
}
