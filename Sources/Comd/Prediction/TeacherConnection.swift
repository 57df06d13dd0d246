import ComdBlobStore
import ComdChat
import ComdClients
import ComdCoordinatorRuntime
import ComdKernels
import ComdMessages
import ComdPlatform
import ComdSettings
import ComdSharedSteps
import ComdStore
import ComdTaskRules
import ComdTransformer

/// A student's teacher behind a ledger, for a review or a fallback, which have no coordinator. Its
/// requests are those of the student's run, so each finds the other's answers in a shared ledger.
struct TeacherConnection: Sendable {
  let model: TaskModel
  let ledger: LedgerBackend
  /// Nil for a model in this process.
  let client: ChatClient?
  /// See `TeacherIdentity.digest`.
  let digest: Digest

  /// Loads a local model. It blocks.
  ///
  /// - Parameter mayBeAway: see `Teacher.endpoint`.
  /// - Throws: `invalidInput` if the budget is that of a run with another teacher.
  init(
    _ teacher: Teacher, for task: ImageTask, _ card: TaskCard, _ budget: Budget,
    on compute: Compute, _ device: Device, mayBeAway: Bool = false, _ reporter: Reporter
  ) throws {
    var teacher = teacher
    let resolutionInRun: TaskSettings.Resolution =
      card.teacherResolution.map { .pixels($0) } ?? .original
    teacher.resolution = teacher.resolution ?? resolutionInRun
    let prompt: TaskPrompt
    let backend: any Backend
    if var endpoint = try teacher.endpoint(for: task, mayBeAway: mayBeAway) {
      endpoint.pixelMapping = card.pixelMapping
      prompt = task.prompt(in: .messages, .f32)
      digest = endpoint.digest
      try Self.compare(digest, named: endpoint.model, with: card, budget.ledger, reporter)
      backend = try budget.client(of: endpoint) { reporter.warning($0) }
    } else {
      let path = try teacher.localPath(for: task, card.pixelMapping, on: device, reporter)
      digest = try ModelManifest(ofModelAt: path, on: device).digest
      try Self.compare(digest, named: teacher.model, with: card, budget.ledger, reporter)
      let precision =
        device.usesTorch ? device.torchPrecision : defaultPrecision(ofModel: path, allows8Bit: true)
      prompt = try task.prompt(forModel: path, precision, on: device)
      backend = try loadBackend(path, precision, on: compute, device, reporter)
    }
    ledger = budget.backend(backend, as: .teacher)
    client = backend as? ChatClient
    model = TaskModel(
      task, prompt, identity: digest, on: ledger, calibrates: card.teacherCalibration, reporter)
  }

  /// Compares a model with the student's teacher.
  ///
  /// A run's verdict and certificates are about one teacher, so another is refused. A fallback
  /// belongs to no run, and audits whichever teacher it has, so there it is only a warning.
  private static func compare(
    _ digest: Digest, named name: String, with card: TaskCard, _ ledger: Ledger,
    _ reporter: Reporter
  ) throws {
    let pinned = try ledger.pinnedTeacher()
    guard let expected = pinned ?? card.teacher?.digest, expected != digest else { return }
    let own = card.teacher.map { " (\(shortened($0.name)))" } ?? ""
    let remedy =
      "Use that model, with the same --teacher-extra-body and --teacher-resolution. If its "
      + "endpoint now has it under another name, pass the old one as --teacher-model"
    guard pinned == nil else {
      throw ComdError.invalidInput(
        "\(name) is not the teacher of this run\(own), or is asked in another way, so its answers "
          + "cannot count as that teacher's. \(remedy)")
    }
    reporter.warning(
      "the threshold was validated against another teacher\(own), so --agreement may not hold "
        + "for \(name). \(remedy)")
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

extension ModelManifest {
  /// The manifest by which a run identifies a local model. It reads all files of the model.
  fileprivate init(ofModelAt path: String, on device: Device) throws {
    let files = concurrentMap(try modelFiles(at: path, on: device), chunk: 1) { file in
      Result {
        File(path: lastPart(of: file), size: fileSize(file) ?? 0, sha256: try Digest(ofFile: file))
      }
    }
    try self.init(files: files.map { try $0.get() })
  }
}
