import ChatTemplates
import CoordinatorCore
import Distillation
import Domain
import Executors
import Foundation
import BlobStore
import Logging
import PromptEncoding
import Settings
package import Store

/// Prepares the run, then performs the state machine's requests one by one until the run is over.
/// Has its own thread, because hashing datasets and writing reports blocks on the disk.
actor BackgroundTasks {
  private let executor = ThreadExecutor(label: "background")
  nonisolated var unownedExecutor: UnownedSerialExecutor {
    executor.asUnownedSerialExecutor()
  }

  private let preparation: Preparation
  private let services: ModelServices
  private let loop: ClusterLoop
  private var report: ReportWriter?
  /// For an iteration, and for a list of revoked workers: their results may have been discarded.
  private var prober: (iteration: Int, revoked: String?, value: (any Prober)?)?

  private var store: RunStore { preparation.store }
  private var folder: RunFolder { preparation.folder }
  private var fileDigests: FileDigestCache { preparation.fileDigests }
  private var log: Logger { preparation.log }
  /// If not, its endpoint is not tested, and need not be up.
  private var asksTeacher: Bool {
    get throws {
      try store.phase() != .finished && preparation.settings.task?.maxTeacherRequests != 0
    }
  }

  init(preparation: Preparation, services: ModelServices, loop: ClusterLoop) {
    (self.preparation, self.services, self.loop) = (preparation, services, loop)
  }

  /// Reads the inputs and passes them to the state machine.
  private func prepare() async throws -> (PreparedRun, RequestHandler, ReportWriter) {
    let (cluster, prepared) = (preparation.settings, try preparation.read())
    let image = prepared.first?.plan.images.first ?? prepared.pool.lazy.flatMap(\.images).first
    if let image, self.report == nil, try asksTeacher {
      try await services.check(showing: image)
    }
    let report = ReportWriter(
      folder: folder, settings: cluster, io: preparation.io, input: prepared.input, store: store)
    self.report = report
    let inputs = RequestHandler(
      samples: SampleBuilder(preparation, student: prepared.student), store: store,
      evaluationSets: prepared.evaluationSets, input: prepared.input, log: log)
    if let student = prepared.student, cluster.engine?.train == nil {
      let trained = cluster.models.student.chatTemplate
      let template = student.ownTemplate.afterFineTuning(
        in: trained, system: preparation.run.prompts.system(in: trained))
      try store.setFact(Fact.chatTemplate, template)
    }
    try await loop.handle(.prepared(prepared.input, pool: prepared.pool))
    try report.write()
    return (prepared, inputs, report)
  }

  func run(_ requests: AsyncStream<Request>) async throws -> RunEnd {
    let cluster = preparation.settings
    let wasFinished = try store.phase() == .finished
    if try asksTeacher { try await services.check(cluster, log) }
    var (prepared, inputs, report) = try await prepare()
    for await request in requests {
      switch request {
      case .lookUp, .recall, .startAgain: preconditionFailure("ClusterLoop handles these requests")
      case .importInstructions(let decisions):
        try prepared.first?.save(decisions, in: store, folder, log)
        try store.pin(cluster, preparation.io, fileDigests)
        (prepared, inputs, report) = try await prepare()
      case .buildDataset(let training):
        try report.write()
        try await loop.handle(inputs.dataset(training))
      case .probe(let iteration, let failed):
        try await loop.handle(probe(iteration, without: failed, inputs))
      case .writeManifest(let training, let step, let shards):
        try await loop.handle(inputs.manifest(training, step: step, shards))
      case .scoreEvaluation(let subject, let set, let iteration):
        try await loop.handle(inputs.score(subject, set: set, iteration: iteration))
        try report.write()
      case .finish(let completion):
        log.notice("the run is over: \(completion)")
        tellOfChangedFiles(.warning)
        let files = try preparation.io.finish(
          report.write(), of: prepared.input, in: store, isRerun: wasFinished, log: log)
        try saveStudents(
          best: store.savedStudent(validation: prepared.input.validation), with: files,
          keepsEdits: wasFinished)
        return .finished(report: folder.report)
      case .fail(let failure):
        try report.write()
        // The failure identifies models only by their digests.
        log.error(
          """
          the models of this run: \
          teacher \(cluster.name(of: .teacher)) \(prepared.input.teacher), \
          student \(cluster.name(of: .student)) \(prepared.input.student)
          """)
        tellOfChangedFiles(.error)
        throw Aborted(description: fileDigests.withNames("\(failure)"))
      }
    }
    throw CancellationError()
  }

  private func probe(_ iteration: Int, without failed: Set<Digest>, _ inputs: RequestHandler) throws
    -> Event
  {
    let revoked = try store.fact(revokedWorkersFact)
    if prober?.iteration != iteration || prober?.revoked != revoked {
      let examples = try inputs.samples.examples(
        for: TrainingID(iteration: iteration), inputs.input)
      let new = try preparation.io.prober(
        preparation, of: inputs.input, iteration: iteration, examples)
      prober = (iteration, revoked, new)
    }
    guard let step = try prober?.value?.advance(without: failed) else {
      preconditionFailure("a recipe that probes has a prober")
    }
    if case .needs = step {} else { prober = nil }
    return try inputs.probed(step, iteration: iteration)
  }

  /// Logs the files that changed during the run. Workers without a copy could not fetch them, so
  /// the jobs that needed them failed.
  private func tellOfChangedFiles(_ level: Logger.Level) {
    let changed = fileDigests.changedFiles()
    if changed.isEmpty { return }
    log.log(
      level: level,
      """
      these files have changed since the run started: \
      \(changed.prefix(10).joined(separator: ", "))
      """)
  }

  /// Writes the final report. Call it after the last write to the store: workers may still join or
  /// leave while the run is ending.
  func writeLastReport() throws { try report?.write() }

  /// Writes the best student, or the last, to `student`, and every other to its iteration's folder.
  /// That of the best is a link.
  ///
  /// - Parameters:
  ///   - files: further files for `student`, by name.
  ///   - keepsEdits: the run had finished before, so the user may have edited its students.
  /// - Throws: `BlobError.taken` if a target folder of a first save contains the user's files.
  private func saveStudents(best: TrainingExport?, with files: [String: [UInt8]], keepsEdits: Bool)
    throws
  {
    func save(_ manifest: ModelManifest, at place: String) throws {
      do {
        try store.blobs.materialize(manifest, at: place)
      } catch {
        guard keepsEdits, case BlobError.taken(let path) = error else { throw error }
        log.warning(
          "\(path) has been changed and is kept; to restore it, move it away and rerun the command")
      }
    }
    func adding(_ files: [String: [UInt8]], to manifest: ModelManifest) throws -> ModelManifest {
      let added = try files.map { name, bytes in
        ModelManifest.File(path: name, size: Int64(bytes.count), sha256: try store.blobs.put(bytes))
      }
      return try ModelManifest(files: manifest.files.filter { files[$0.path] == nil } + added)
    }
    let template = try store.chatTemplate().map { ["chat_template.jinja": Array($0.utf8)] } ?? [:]
    for training in try store.trainings() {
      guard let export = training.export else { continue }
      let manifest = try adding(
        template, to: ModelManifest(parsing: store.blobs.read(export.model)))
      let place = folder.student(iteration: training.plan.training.iteration)
      guard export == best else {
        try save(manifest, at: place)
        continue
      }
      try save(adding(files, to: manifest), at: folder.student)
      try makeFolder(folder.path + "/students")
      if symlink("../student", place) != 0, errno != EEXIST { try save(manifest, at: place) }
    }
  }
}

extension RunStore {
  /// The chat template that the student was fine-tuned with; nil with an external trainer.
  package func chatTemplate() throws -> String? { try fact(Fact.chatTemplate) }
}

/// Why the workers cannot continue a run, or predictions.
struct Aborted: Error, CustomStringConvertible { var description: String }
