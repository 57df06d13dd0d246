import ChatTemplates
import CoordinatorRuntime
import Distillation
import Domain
import Endpoints
import Inference
import Kernels
import Settings
import Store
import Tasks
import Transformer

/// A student's teacher behind a ledger, which is asked as it was in the student's run.
struct TeacherConnection: Sendable {
  let model: TaskModel
  let ledger: LedgerBackend
  /// Nil for a model in this process.
  let client: ChatClient?

  /// Loads a local model. It blocks.
  ///
  /// - Parameter mayBeAway: see `Teacher.endpoint`.
  init(
    _ teacher: Teacher, for task: ImageTask, _ card: TaskCard, _ budget: Budget,
    on compute: Compute,
    mayBeAway: Bool = false, _ reporter: Reporter
  ) throws {
    var teacher = teacher
    teacher.resolution =
      teacher.resolution ?? card.teacherResolution.map { .pixels($0) } ?? .original
    let (identity, prompt, backend): (Digest, TaskPrompt, any Backend)
    if var endpoint = try teacher.endpoint(for: task, mayBeAway: mayBeAway) {
      endpoint.pixelMapping = card.pixelMapping
      (identity, prompt) = (endpoint.digest, task.prompt(in: .messages, .f32))
      backend = try budget.client(of: endpoint) { reporter.warning($0) }
    } else {
      var path = try mappedModel(ModelSource.path(of: teacher.model, reporter), card.pixelMapping)
      path =
        try teacher.resolution?.teacherSide(for: task).flatMap {
          try limitedModel(path, toSide: $0)
        } ?? path
      let precision = defaultPrecision(ofModel: path, allows8Bit: true)
      (identity, prompt) = try (Digest(ofModelAt: path), task.prompt(forModel: path, precision))
      backend = try LocalBackend(loading: path, precision, on: compute)
    }
    (ledger, client) = (budget.backend(backend, as: .teacher), backend as? ChatClient)
    model = TaskModel(
      task, prompt, identity: identity, on: ledger, calibrates: card.teacherCalibration, reporter)
  }

  /// Checks an endpoint, and reports its outages during the work.
  func watching<Value: Sendable>(
    _ reporter: Reporter, _ work: @escaping @Sendable () async throws -> Value
  ) async throws -> Value {
    try await model.prepare()
    guard let client else { return try await work() }
    return try await ledger.watching(client, reporter, work)
  }
}
