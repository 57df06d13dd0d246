public import ComdCoordinatorCore
import ComdMessages
import ComdPlatform
import ComdStore
import ComdWire
import Foundation
import Logging

/// The requests of `comd status` and similar commands, authenticated with the operator's key.
enum AdminRequest: Codable, Sendable {
  case status
  case explain(String?)
  case perform(Command)
}

enum AdminReply: Codable, Sendable {
  case status(StatusReport)
  case explanation([String])
  case done
  case failed(String)
}

/// The state of a run whose coordinator is not running.
public enum OfflineState: Hashable, Sendable {
  case finished, stopped
  /// Its process is still fetching the models, or choosing the student's resolution.
  case starting
  /// The run failed, for the reason given.
  case failed(String)
  /// The process exited without recording a reason: it was killed, or the machine went down.
  case crashed
  case missing

  init(_ folder: RunFolder) {
    struct Outcome: Decodable { var finished: Bool }
    if StartingMark.isSet(on: folder.path) {
      self = .starting
    } else if let presence = JSONDecoder().decode(Presence.self, fromFile: folder.presence) {
      self = presence.failure.map { .failed($0) } ?? .crashed
    } else if JSONDecoder().decode(Outcome.self, fromFile: folder.report)?.finished == true {
      self = .finished
    } else {
      let hasRun = FileManager.default.fileExists(atPath: folder.path + "/run.sqlite")
      self = hasRun ? .stopped : .missing
    }
  }
}

/// Why an admin request failed.
public enum AdminError: Error, CustomStringConvertible {
  case notRunning(folder: String, OfflineState)
  case noAnswer(endpoint: String)
  case failed(String)

  public var description: String {
    switch self {
    case .notRunning(let folder, .finished):
      "the run in \(folder) is finished: `comd report --dir \(shellWord(folder))`"
    case .notRunning(let folder, .starting):
      "the run in \(folder) is starting: it fetches the models, and may choose the resolution"
    case .notRunning(let folder, .stopped):
      "the run in \(folder) was stopped; rerun the same command to resume"
    case .notRunning(let folder, .failed(let reason)):
      "the run in \(folder) failed: \(reason)\nFix the error above and rerun the command to resume."
    case .notRunning(let folder, .crashed):
      "the coordinator of \(folder) ended unexpectedly; rerun the same command to resume"
    case .notRunning(let folder, .missing): "there is no run in \(folder)"
    case .noAnswer(let endpoint):
      "the coordinator at \(endpoint) is not responding; check that its process is running"
    case .failed(let reason): reason
    }
  }
}

/// Connects to a run's coordinator with the operator's key.
public final class AdminClient: Sendable {
  private let access: AccessFile
  private let endpoint: String
  private let folder: RunFolder

  /// - Parameter runFolder: a run's folder on this machine, whose coordinator is running.
  public init(runFolder: String) throws {
    let folder = RunFolder(path: runFolder)
    try requireNoOwnerOnOtherHost(runFolder)
    // The file may be someone else's, so it must not lead to another machine.
    guard let presence = JSONDecoder().decode(Presence.self, fromFile: folder.presence),
      presence.failure == nil, kill(presence.pid, 0) == 0,
      presence.control == local(presence.control)
    else { throw AdminError.notRunning(folder: runFolder, OfflineState(folder)) }
    let ring = try KeyRing(reading: presence.keys)
    access = try AccessFile(reading: ring.adminAccessPath)
    endpoint = presence.control
    self.folder = folder
  }

  public func status() async throws -> StatusReport {
    guard case .status(let report) = try await ask(.status) else {
      throw AdminError.noAnswer(endpoint: endpoint)
    }
    return report
  }

  /// Explains what `subject` is waiting for: a job's number, a worker's name, or nil for the run.
  public func explain(_ subject: String?) async throws -> [String] {
    guard case .explanation(let lines) = try await ask(.explain(subject)) else {
      throw AdminError.noAnswer(endpoint: endpoint)
    }
    return lines
  }

  public func perform(_ command: Command) async throws {
    _ = try await ask(.perform(command))
  }

  private func ask(_ request: AdminRequest) async throws -> AdminReply {
    let frame = Frame([UInt8](try JSONEncoder().encode(request)))
    // One connection per request is good enough: admin requests are rare.
    let client = try MessageClient(
      endpoint: endpoint,
      security: .curve(access.keys, serverKey: access.coordinatorPublicKey))
    let reply: AdminReply
    do {
      reply = try await answer(to: frame, over: client)
    } catch {
      await client.close()
      // If the coordinator has exited meanwhile, report the run's offline state.
      if case AdminError.noAnswer = error { _ = try AdminClient(runFolder: folder.path) }
      throw error
    }
    await client.close()
    if case .failed(let reason) = reply { throw AdminError.failed(reason) }
    return reply
  }

  private func answer(to frame: Frame, over client: MessageClient) async throws -> AdminReply {
    let endpoint = endpoint
    return try await race(
      {
        var asked = false
        while let event = await client.events.next() {
          switch event {
          case .connected:
            if !asked { try await client.sendWaiting([frame]) }
            asked = true
          case .disconnected, .refused: continue
          case .unreachable: throw AdminError.noAnswer(endpoint: endpoint)
          case .message(let frames):
            guard let bytes = frames.first?.bytes else { continue }
            return try JSONDecoder().decode(AdminReply.self, from: Data(bytes))
          }
        }
        throw AdminError.noAnswer(endpoint: endpoint)
      },
      {
        try await Task.sleep(for: .seconds(10))
        throw AdminError.noAnswer(endpoint: endpoint)
      })
  }
}

extension ExplanationSubject {
  /// Parses the subject: `17` or `job 17`; `instruction 17`; `w2` or
  /// `worker w2`; and `phase`, `run` or nothing for the run itself.
  init(words: String?) {
    let words = words?.trimmingCharacters(in: .whitespaces) ?? ""
    if ["", "phase", "run"].contains(words) {
      self = .phase
    } else if words.hasPrefix("instruction "),
      let number = Int64(words.drop { $0 != " " }.dropFirst())
    {
      self = .question(InstructionID(number))
    } else if let number = Int64(words.lowercased().trimmingPrefix("job ")) {
      self = .job(JobID(number))
    } else {
      let name = words.hasPrefix("worker ") ? words.dropFirst("worker ".count) : words[...]
      self = .worker(name.trimmingCharacters(in: .whitespaces))
    }
  }
}

/// Handles operators' requests in the coordinator.
struct AdminHandler: Sendable {
  let loop: ClusterLoop
  let control: MessageServer
  let keys: KeyUpdates
  let store: RunStore
  let budget: Budget?
  let log: Logger

  func answer(_ incoming: Incoming) async {
    var reply: AdminReply
    do {
      let bytes = incoming.frames.first?.bytes ?? []
      reply = try await answer(JSONDecoder().decode(AdminRequest.self, from: Data(bytes)))
    } catch {
      reply = .failed("\(error)")
    }
    if let bytes = try? JSONEncoder().encode(reply) {
      // Ignore errors: the operator may have disconnected.
      try? control.send([Frame([UInt8](bytes))], to: incoming.connection)
    }
  }

  private func answer(_ request: AdminRequest) async throws -> AdminReply {
    switch request {
    case .status:
      var status = await loop.status()
      status.servers = try budget?.servers()
      return .status(status)
    case .explain(let words):
      return .explanation(await loop.explain(ExplanationSubject(words: words)))
    case .perform(.pause):
      try store.setFact(Fact.paused, "true")
      try await loop.handle(.command(.pause))
      log.notice("paused")
    case .perform(.resume):
      try store.setFact(Fact.paused, "false")
      try await loop.handle(.command(.resume))
      log.notice("resumed")
    case .perform(.drain(let worker)):
      try await keys.require(worker)
      try await loop.handle(.command(.drain(worker: worker)))
    case .perform(.revoke(let worker)): try await keys.revoke(worker)
    case .perform(.unrevoke(let worker)): try await keys.admit(worker)
    }
    return .done
  }
}
