import CoordinatorCore
public import Domain
public import Endpoints
import BlobStore
import Logging
public import Settings
import Store

/// The servers that answer for some of a run's models.
struct ModelServices: Sendable {
  struct Service: Sendable {
    /// The first role that the model has, which is also its worker's name.
    var role: ModelRole
    var model: Digest
    var client: ChatClient
  }

  var services: [Service] = []

  /// - Parameter image: the content of an image's file.
  /// - Throws: `PreparationError` if a key cannot be read.
  init(
    _ settings: ClusterSettings, image: @escaping @Sendable (Digest) throws -> [UInt8]
  ) throws {
    for role in ModelRole.allCases {
      guard let endpoint = settings.endpoints[role],
        !services.contains(where: { $0.model == endpoint.digest })
      else { continue }
      do {
        services.append(
          Service(
            role: role, model: endpoint.digest, client: try endpoint.client(image: image)))
      } catch {
        throw PreparationError.model(path: "models.\(role.rawValue).key", what: "\(error)")
      }
    }
  }

  /// Asks each server for one token, before anything else is paid for.
  ///
  /// - Throws: `PreparationError` if a server would answer nothing as long as the settings stay as
  ///   they are, or tells nothing by which `budget` can be kept. One that does not answer yet may
  ///   still be starting.
  func check(_ settings: ClusterSettings, _ log: Logger) async throws {
    for service in services {
      let name = "the \(service.role.rawValue)'s server"
      switch await firstReply(of: service, log) {
      case .answer(_, let usage, _), .unusable(_, let usage):
        guard usage.uncounted > 0, settings.endpoints[service.role]?.price != nil else { continue }
        let unknown = TokenLedger.BudgetEnd.uncounted(service.role)
        if settings.budget != nil { throw unknown }
        log.warning("\(name) does not tell how many tokens its replies take: no cost is known")
      case .busy: continue
      case .trouble(let reason), .away(let reason):
        log.warning("\(name) gives no answers yet: \(reason)")
      case .denied(let reason), .refused(let reason, _):
        throw PreparationError.model(path: "models.\(service.role.rawValue)", what: reason)
      }
    }
  }

  /// Shows each server one of the run's images: many are started without the part that sees.
  ///
  /// - Throws: `PreparationError` if a server answers only when there is no image.
  func check(showing image: Digest) async throws {
    for service in services {
      let client = service.client
      func failure() async -> String? {
        switch await client.check(showing: image, within: .seconds(60)) {
        case .refused(let reason, _), .trouble(let reason): reason
        case .answer, .unusable, .busy, .away, .denied: nil
        }
      }
      // Any request may fail once.
      guard await failure() != nil, let reason = await failure() else { continue }
      switch await client.check(within: .seconds(60)) {
      case .answer, .unusable:
        throw PreparationError.model(
          path: "models.\(service.role.rawValue)",
          what: "the server answers, but not if it is shown a picture: \(reason)")
      case .refused, .busy, .trouble, .away, .denied: continue
      }
    }
  }

  private func firstReply(of service: Service, _ log: Logger) async -> ChatReply {
    let notice = Task {
      try await Task.sleep(for: .seconds(5))
      log.warning("waiting for the first reply of \(service.client.address): is a model loaded?")
    }
    defer { notice.cancel() }
    let reply = await service.client.check(within: .seconds(60))
    switch reply {
    // Any request may fail once.
    case .denied, .refused: return await service.client.check(within: .seconds(60))
    case .answer, .unusable, .busy, .trouble, .away: return reply
    }
  }
}

extension EndpointSettings {
  /// - Parameter image: the content of an image's file.
  /// - Throws: `KeyError` if the key cannot be read.
  public func client(
    image: @escaping @Sendable (Digest) throws -> [UInt8]
  ) throws -> ChatClient {
    ChatClient(
      ChatEndpoint(url: url, model: model, key: try key?.read(), options: options),
      requestsMax: requestsMax, image: image)
  }

  /// Identifies the model in the addresses of results. A server that has moved changes nothing.
  public var digest: Digest { Digest(hashing: "comd-endpoint-1\n\(model)\n\(options)".utf8) }
}
