/// An endpoint like `tcp://node1:7702`.
public struct TCPEndpoint: Hashable, Sendable, CustomStringConvertible {
  /// A name or an address, without the brackets of IPv6.
  ///
  /// The meaning of `*` depends on the context. For a listening socket, it is all addresses of this
  /// machine. In a worker's announcement, it is the address that the worker connects from, which
  /// only the coordinator can see. In a message from the coordinator, it is the coordinator's host.
  public var host: String
  public var port: Int

  public init(host: String, port: Int) {
    self.host = host
    self.port = port
  }

  /// Nil if the text is not like `tcp://host:port`. A port of `*`, any free one, is read as 0.
  public init?(_ text: String) {
    guard text.hasPrefix("tcp://") else { return nil }
    let authority = text.dropFirst("tcp://".count)
    guard let colon = authority.lastIndex(of: ":") else { return nil }
    let digits = authority[authority.index(after: colon)...]
    var host = authority[..<colon]
    if host.hasPrefix("["), host.hasSuffix("]") { host = host.dropFirst().dropLast() }
    guard !host.isEmpty, let port = digits == "*" ? 0 : Int(digits), (0...65_535).contains(port)
    else { return nil }
    self.init(host: String(host), port: port)
  }

  public var description: String {
    "tcp://\(host.contains(":") ? "[\(host)]" : host):\(port == 0 ? "*" : "\(port)")"
  }

  /// The host as an address, if only this machine can connect to it.
  public var loopbackAddress: String? {
    host.lowercased() == "localhost" ? "127.0.0.1" : isLoopback(host) ? host : nil
  }

  /// The endpoint with `host` in place of `*`.
  public func at(_ host: String) -> TCPEndpoint {
    TCPEndpoint(host: self.host == "*" ? host : self.host, port: port)
  }
}

/// The endpoint that a worker announces to the coordinator for one of its sockets.
///
/// - Parameters:
///   - bound: the socket's endpoint.
///   - host: a name or an address that the operator has chosen; nil leaves it to the coordinator.
public func announced(_ bound: String, host: String? = nil) -> String {
  TCPEndpoint(bound).map { TCPEndpoint(host: host ?? "*", port: $0.port).description } ?? bound
}

/// A worker's endpoint as the coordinator passes it on.
///
/// - Parameters:
///   - announced: the worker's announcement, like `tcp://*:7702`.
///   - address: where its connection comes from.
/// - Returns: an endpoint with that address. A worker on the coordinator's own machine connects
///   from a loopback address, which means nothing to other machines: its endpoint keeps the `*`.
public func passedOn(_ announced: String, from address: String) -> String {
  guard !address.isEmpty, !isLoopback(address), let endpoint = TCPEndpoint(announced) else {
    return announced
  }
  return endpoint.at(address).description
}

/// Another worker's endpoint as this machine can reach it.
///
/// - Parameters:
///   - told: from the coordinator, like `tcp://*:7702` for a worker on the coordinator's machine.
///   - coordinator: an endpoint at which this worker reaches the coordinator.
public func reachable(_ told: String, coordinator: String) -> String {
  guard let endpoint = TCPEndpoint(told), let coordinator = TCPEndpoint(coordinator) else {
    return told
  }
  return endpoint.at(coordinator.loopbackAddress ?? coordinator.host).description
}

/// The host at which a worker listens for other workers; `*` for all addresses.
///
/// A worker that reaches its coordinator at a loopback address belongs to a run on one machine,
/// unless the operator has named a host at which other machines reach it.
public func listeningHost(coordinator: String, advertised: String?) -> String {
  guard advertised == nil else { return "*" }
  return TCPEndpoint(coordinator)?.loopbackAddress ?? "*"
}

private func isLoopback(_ address: String) -> Bool {
  address.wholeMatch(of: /127\.[0-9.]+|::1/) != nil
}

/// Binds to the first free port of a range.
///
/// - Parameter bind: gets an endpoint like `tcp://*:7702`.
/// - Throws: the error of the last port.
public func bindFirstFree<Bound>(
  _ ports: ClosedRange<Int>, at host: String, _ bind: (String) throws(TransportError) -> Bound
) throws(TransportError) -> Bound {
  for port in ports.dropLast() {
    if let bound = try? bind(TCPEndpoint(host: host, port: port).description) { return bound }
  }
  return try bind(TCPEndpoint(host: host, port: ports.upperBound).description)
}
