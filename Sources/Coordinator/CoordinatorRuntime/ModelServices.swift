import ComdBlobStore
import ComdClients
import ComdFormats
package import ComdMessages
import ComdStore
package import Logging

/// The models of a run that no worker runs: OpenAI-compatible endpoints, or a human teacher.
package struct ModelServices: Sendable {
  struct Service: Sendable {
    /// The model's first role, which also names its worker.
    var role: ModelRole
    var model: Digest
    /// Nil for a human teacher.
    var client: ChatClient?
    /// The model behind the ledger, for each role that it may have.
    var backends: [ModelRole: LedgerBackend]

    var capacity: Int { get async { await backends[role]?.capacity ?? 0 } }

    /// - Precondition: it has a client.
    func check(showing image: InputImage? = nil) async throws -> ChatReply {
      guard let client, let backend = backends[role] else {
        preconditionFailure("only an endpoint is checked")
      }
      return try await backend.counting { await client.check(showing: image, within: .seconds(60)) }
    }
  }

  var services: [Service] = []
  /// Reads an image of the run.
  let image: @Sendable (Digest) throws -> [UInt8]

  /// - Throws: `ServiceError` if an API key cannot be read, or two URLs have one model name.
  init(
    _ settings: ServiceSettings, budget: Budget, humanTeacher: (any Backend)? = nil, log: Logger,
    image: @escaping @Sendable (Digest) throws -> [UInt8]
  ) throws {
    self.image = image
    for role in ModelRole.allCases {
      guard let endpoint = settings.endpoints[role] else { continue }
      if endpoint.isHuman, let humanTeacher {
        let backend = budget.backend(humanTeacher, as: role)
        services.append(Service(role: role, model: endpoint.digest, backends: [role: backend]))
        continue
      }
      if let shared = services.first(where: { $0.model == endpoint.digest }) {
        if settings.endpoints[shared.role]?.url == endpoint.url { continue }
        throw ServiceError(
          role: role,
          what: """
            it has another URL than the \(shared.role.rawValue), but the same model name, so \
            their answers would be mixed. If the models differ, serve them under different \
            names; otherwise give both the same URL
            """)
      }
      do {
        let client = try budget.client(of: endpoint, as: role) {
          log.warning("\(role.rawValue): \($0)")
        }
        let backends = ModelRole.allCases.reduce(into: [:]) {
          $0[$1] = budget.backend(client, as: $1)
        }
        services.append(
          Service(role: role, model: endpoint.digest, client: client, backends: backends))
      } catch {
        throw ServiceError(role: role, what: "\(error)")
      }
    }
  }

  /// Tells each client of a request that it has answered in an earlier start. A resumed run may
  /// begin with the requests that have failed before, which would look like a broken endpoint.
  func recallAnswers(from store: RunStore) async throws {
    for service in services {
      guard let client = service.client else { continue }
      // The latest replies may be refusals, but a client stops after 20 of those in a row.
      for (request, result) in try store.latestAnswers(of: service.role, count: 40) {
        guard let request = request.generation else { continue }
        await client.recall(result, to: request, images: request.prompt.images(from: image))
      }
    }
  }

  /// Checks each endpoint with a one-token request, before the run incurs other costs.
  ///
  /// - Throws: `ServiceError` if an endpoint rejects all requests with these settings, or does
  ///   not report the usage that `budget` needs. An unresponsive one may still be starting.
  package func check(_ settings: ServiceSettings, _ log: Logger) async throws {
    for service in services where service.client != nil {
      let name = "the \(service.role.rawValue)'s endpoint"
      switch try await firstReply(of: service, log) {
      case .answer(_, let usage):
        guard usage.uncounted > 0, settings.endpoints[service.role]?.price != nil else { continue }
        let unknown = Budget.End.uncounted(service.role)
        if settings.budget != nil { throw unknown }
        log.warning("\(name) does not report token usage, so its cost is unknown")
      case .busy, .unusable, .incomplete: continue
      case .trouble(let reason), .away(let reason):
        log.warning("\(name) is not responding yet: \(reason)")
      case .denied(let reason), .unpaid(let reason), .refused(let reason, _):
        throw ServiceError(role: service.role, what: reason)
      }
    }
  }

  /// Sends each endpoint one of the run's images: servers are often started without a vision tower.
  ///
  /// - Throws: `ServiceError` if an endpoint accepts only text.
  package func check(showing digest: Digest) async throws {
    let image = InputImage(name: digest.hex, digest: digest) { try self.image(digest) }
    for service in services where service.client != nil {
      func failure() async throws -> String? {
        switch try await service.check(showing: image) {
        case .refused(let reason, _), .trouble(let reason): reason
        case .answer, .unusable, .incomplete, .busy, .away, .denied, .unpaid: nil
        }
      }
      // Any request may fail once.
      guard try await failure() != nil, let reason = try await failure() else { continue }
      switch try await service.check() {
      case .answer, .unusable, .incomplete:
        throw ServiceError(
          role: service.role,
          what: "the endpoint accepts text but fails on requests with an image: \(reason)")
      case .refused, .busy, .trouble, .away, .denied, .unpaid: continue
      }
    }
  }

  private func firstReply(of service: Service, _ log: Logger) async throws -> ChatReply {
    let notice = Task {
      try await Task.sleep(for: .seconds(5))
      guard let address = service.client?.address else { return }
      log.warning("waiting for the first reply from \(address): is a model loaded?")
    }
    defer { notice.cancel() }
    let reply = try await service.check()
    switch reply {
    // Any request may fail once.
    case .denied, .unpaid, .refused: return try await service.check()
    case .answer, .unusable, .incomplete, .busy, .trouble, .away: return reply
    }
  }
}

/// The settings of an endpoint cannot work.
package struct ServiceError: Error, CustomStringConvertible {
  let role: ModelRole
  let what: String

  package var description: String { "models.\(role.rawValue): \(what)" }
}
