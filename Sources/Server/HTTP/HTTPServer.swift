import Glibc
import NIOCore
import NIOPosix

/// One thread for all sockets. It is never shut down, since a handler may outlive its server.
private let loop = MultiThreadedEventLoopGroup(numberOfThreads: 1).next()

/// Serves HTTP/1.1 with SwiftNIO, within the limits of `HTTPRules`.
///
/// One thread reads all requests and sends all replies; the handlers run on other threads.
public struct HTTPServer: Sendable {
  public typealias Handler = @Sendable (HTTPRequest) async -> HTTPResponse

  /// Why a server cannot listen.
  public struct ListenError: Error, CustomStringConvertible {
    public let description: String
  }

  private let addresses: [String]
  private let port: UInt16
  private let rules: HTTPRules

  /// - Parameters:
  ///   - host: an IP address of this machine; nil: all of them.
  ///   - port: 0: any free one.
  ///   - bodyBytesMax: the size of the largest request.
  public init(host: String?, port: UInt16, bodyBytesMax: Int) {
    self.init(host: host, port: port, rules: HTTPRules(bodyBytesMax: bodyBytesMax))
  }

  init(host: String?, port: UInt16, rules: HTTPRules) {
    addresses = host.map { [$0] } ?? ["::", "0.0.0.0"]
    self.port = port
    self.rules = rules
  }

  /// Serves until cancelled.
  ///
  /// - Parameter onListening: called with the port when clients can connect.
  /// - Throws: `ListenError`, for instance if the port is taken.
  public func run(
    onListening: (UInt16) throws -> Void = { _ in }, _ handler: @escaping Handler
  ) async throws {
    let rules = rules
    let isPrivate = addresses.allSatisfy(isLoopback)
    let connections = try await loop.submit {
      NIOLoopBound(
        Connections(rules: rules, isPrivate: isPrivate, handler: handler), eventLoop: loop)
    }.get()
    let listener = try await listen(connections)
    defer {
      listener.close(promise: nil)
      loop.execute { connections.value.closeAll() }
    }
    try onListening(UInt16(listener.localAddress?.port ?? 0))
    try await withTaskCancellationHandler {
      try await listener.closeFuture.get()
    } onCancel: {
      listener.close(promise: nil)
    }
    guard Task.isCancelled else { throw ListenError(description: "the listening socket failed") }
  }

  private func listen(_ connections: NIOLoopBound<Connections>) async throws -> any Channel {
    let bootstrap = ServerBootstrap(group: loop)
      .serverChannelOption(.backlog, value: SOMAXCONN)
      .serverChannelOption(.socketOption(.so_reuseaddr), value: 1)
      // The limits are checked after each new connection, and after each read.
      .serverChannelOption(.maxMessagesPerRead, value: 1)
      .childChannelOption(.maxMessagesPerRead, value: 1)
      .childChannelOption(.allowRemoteHalfClosure, value: true)
      .serverChannelInitializer { channel in
        loop.makeCompletedFuture { connections.value.listener = channel }
      }
      .childChannelInitializer { channel in
        loop.makeCompletedFuture { try connections.value.accept(channel) }
      }
    var failure = ""
    // Fall back to IPv4 on a machine without IPv6.
    for host in addresses {
      do {
        return try await bootstrap.bind(to: SocketAddress(ipAddress: host, port: Int(port))).get()
      } catch {
        let reason = (error as? IOError).map { unsafe String(cString: strerror($0.errnoCode)) }
        failure = "cannot listen on \(host), port \(port): \(reason ?? "not an IP address")"
      }
    }
    throw ListenError(description: failure)
  }
}
