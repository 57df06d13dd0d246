import CoordinatorCore
import Datasets
import Distillation
import Domain
import Endpoints
import Foundation
import BlobStore
package import Logging
package import Settings
import Store

/// Exports the requests to a teacher endpoint for a batch API, and imports the replies.
///
/// No coordinator may run meanwhile. Afterwards the run finds the answers among its cached results.
public final class TeacherBatch: Sendable {
  private let settings: ClusterSettings
  private let io: any RecipeIO
  private let endpoint: EndpointSettings
  private let folder: RunFolder
  private let store: RunStore
  private let log: Logger

  /// - Parameter runFolder: created if it does not exist.
  /// - Throws: `PreparationError` if the teacher is not an endpoint.
  package init(_ settings: ClusterSettings, io: any RecipeIO, runFolder: String, log: Logger) throws
  {
    guard let endpoint = settings.endpoints[.teacher] else {
      throw PreparationError.model(
        path: "models.teacher", what: "batch requests need a teacher with an `endpoint`")
    }
    (self.settings, self.io, self.endpoint, self.log) = (settings, io, endpoint, log)
    folder = RunFolder(path: runFolder)
    store = try RunStore(folder: runFolder)
    try store.pin(settings, io, FileDigestCache(path: folder.fileDigests, blobs: store.blobs))
  }

  public func close() throws { store.close() }

  /// The teacher's requests in the run's current state. Once it has replied to all requests for
  /// first instructions, these are saved, and the requests are for their answers.
  private func requests(
    _ digests: FileDigestCache
  ) throws -> [(address: Digest, request: GenerationRequest)] {
    let run = try RunSettings(settings, kernelSet: store.kernelSet())
    let prepared = try Preparation(settings, io: io, store: store, fileDigests: digests, log: log)
      .read()
    var machine = RunMachine(
      settings: run, restored: try store.restore(), address: { Digest(of: $0) }, at: .zero)
    // The state machine's changes are not stored: only its requests are needed.
    var effects = machine.handle(.prepared(prepared.input, pool: prepared.pool), at: .zero)
    while let first = prepared.first, let effect = effects.popLast() {
      if case .request(.lookUp(let queries)) = effect {
        effects += machine.handle(try store.lookUp(queries), at: .zero)
      } else if case .request(.importInstructions(let decisions)) = effect {
        try first.save(decisions, in: store, folder, log)
        return try requests(digests)
      } else if case .request(.fail(let failure)) = effect {
        throw failure
      }
    }
    return machine.teacherRequests
  }

  /// Writes the unanswered requests for the first instructions, or else for the current
  /// iteration's answers, one per line.
  ///
  /// - Returns: how many there are.
  public func export(to path: String) throws -> Int {
    let digests = FileDigestCache(path: folder.fileDigests, blobs: store.blobs)
    let asked = try requests(digests)
    let known = try store.results(for: asked.map(\.address))
    // With greedy decoding, identical prompts are the same request.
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

  /// The outcome of importing a file of replies.
  public struct Replies: Sendable {
    public var answers = 0
    /// Why requests failed, with line numbers; these requests are retried.
    public var problems: [String] = []
  }

  /// Stores the answers from a file of replies. Existing answers are kept.
  public func read(_ path: String) throws -> Replies {
    var replies = Replies()
    var answers: [Digest: GenerationResult] = [:]
    let content = try Data(contentsOf: URL(filePath: path), options: .mappedIfSafe)
    let form = io.teacherForm
    for (number, line) in content.split(separator: UInt8(ascii: "\n")).enumerated() {
      switch BatchLines.read(line, form: form) {
      case nil:
        replies.problems.append("line \(number + 1): not a reply to a `comd batch` request")
      case (_, .failure(let reason))?: replies.problems.append("line \(number + 1): \(reason)")
      case (let address, .success(let answer))?: answers[address] = answer
      }
    }
    replies.answers = try store.keep(answers)
    return replies
  }
}
