/// Where the coordinator listens.
public struct CoordinatorSettings: Hashable, Sendable {
  public var control = Endpoint(host: "*", port: 7700)
  public var bulk = Endpoint(host: "*", port: 7701)
  /// Nil if the run has no dashboard.
  public var dashboard: Endpoint? = Endpoint(host: "127.0.0.1", port: 7780)
  public init() {}
}

/// A host and a TCP port; port 0 takes any free one.
public struct Endpoint: Hashable, Sendable {
  /// A hostname, an IPv4 address, an IPv6 address without brackets, or `*` for all interfaces.
  public var host: String
  public var port: Int

  public init(host: String, port: Int) {
    self.host = host
    self.port = port
  }

  /// `host:port`, an IPv6 host in brackets.
  public var authority: String { "\(writtenHost):\(port)" }

  /// The ZeroMQ address: `tcp://host:port`, with `*` for any free port.
  public var zeroMQ: String {
    let address = port == 0 ? "\(writtenHost):*" : authority
    return "tcp://" + address
  }

  private var writtenHost: String { host.contains(":") ? "[\(host)]" : host }
}
