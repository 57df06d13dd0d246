import CoordinatorCore
import Datasets
import Domain
import Endpoints
import Foundation
import BlobStore
public import Logging
public import Settings
import Store

/// The questions to a teacher behind a server, for a batch service in place of single requests.
///
/// No coordinator may run meanwhile. Afterwards the run finds the answers among its results.
public final class TeacherBatch: Sendable {
  private let settings: ClusterSettings
  private let endpoint: EndpointSettings
  private let folder: RunFolder
  private let store: RunStore
  private let log: Logger

  /// - Parameter runFolder: created if it does not exist.
  /// - Throws: `PreparationError` if the teacher is not behind a server.
  public init(_ settings: ClusterSettings, runFolder: String, log: Logger) throws {
    guard let endpoint = settings.endpoints[.teacher] else {
      throw PreparationError.model(
        path: "models.teacher", what: "a batch is for a model behind a server: give its `endpoint`")
    }
    (self.settings, self.endpoint, self.log) = (settings, endpoint, log)
    folder = RunFolder(path: runFolder)
    store = try RunStore(folder: runFolder)
    try store.pin(
      settings, in: folder, FileDigestCache(path: folder.fileDigests, blobs: store.blobs))
  }

  public func close() throws { store.close() }

  /// Writes the questions of the present iteration that have no answer yet, one a line.
  ///
  /// - Returns: how many there are.
  public func export(to path: String) throws -> Int {
    let run = try RunSettings(settings, kernelSet: try store.kernelSet())
    let digests = FileDigestCache(path: folder.fileDigests, blobs: store.blobs)
    let progress = PreparationProgress()
    let images = ImageFolder(settings.data.images, roots: settings.reading.imageRoots)
    let prepared = try Preparation(
      settings: settings, run: run, store: store,
      reader: RecordReader(fileDigests: digests, folder: images, progress: progress),
      folder: folder, progress: progress, log: log
    ).read(begun: try store.phase() != .preparing && digests.isWhole)
    var machine = RunMachine(
      settings: run, restored: try store.restore(), address: { Digest(of: $0) }, at: .zero)
    // Nothing of what it decides is done: only its questions are wanted.
    _ = machine.handle(.prepared(prepared.input, pool: prepared.pool), at: .zero)
    let asked = machine.teacherRequests
    let known = try store.results(for: asked.map(\.address))
    // Without sampling, equal questions are the same request.
    var written: Set<Digest> = []
    let missing = asked.filter { known[$0.address] == nil && written.insert($0.address).inserted }
    _ = FileManager.default.createFile(atPath: path, contents: nil)
    let file = try FileHandle(forWritingTo: URL(filePath: path))
    defer { try? file.close() }
    var lines = BatchLines(
      ChatEndpoint(url: endpoint.url, model: endpoint.model, options: endpoint.options))
    for question in missing {
      let line = try lines.line(
        question.request, address: question.address, image: digests.content)
      try file.write(contentsOf: line + [UInt8(ascii: "\n")])
    }
    return missing.count
  }

  /// What a file of replies brought.
  public struct Replies: Sendable {
    public var answers = 0
    /// Why questions have no answer, with the line; they are asked again.
    public var problems: [String] = []
  }

  /// Keeps the answers in a file of replies. An answer that the run has already stays.
  public func read(_ path: String) throws -> Replies {
    var replies = Replies()
    var answers: [Digest: GenerationResult] = [:]
    let content = try Data(contentsOf: URL(filePath: path), options: .mappedIfSafe)
    for (number, line) in content.split(separator: UInt8(ascii: "\n")).enumerated() {
      switch BatchLines.read(line) {
      case nil:
        replies.problems.append("line \(number + 1): no reply to a question of `comd batch`")
      case (_, .failure(let reason))?: replies.problems.append("line \(number + 1): \(reason)")
      case (let address, .success(let answer))?: answers[address] = answer
      }
    }
    replies.answers = try store.keep(answers)
    return replies
  }
}
