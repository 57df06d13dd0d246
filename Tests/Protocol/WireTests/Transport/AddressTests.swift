import Testing

@testable import ComdWire

@Suite("An endpoint") struct EndpointTests {
  @Test(
    "is a host and a port, with brackets around an IPv6 address",
    arguments: [
      ("tcp://node1:7702", "node1", 7702), ("tcp://[fd00::7]:7702", "fd00::7", 7702),
      ("tcp://*:*", "*", 0),
    ]) func parts(text: String, host: String, port: Int) throws
  {
    let endpoint = try #require(TCPEndpoint(text))
    #expect((endpoint.host, endpoint.port) == (host, port))
    #expect(endpoint.description == text)
  }

  @Test("must be valid", arguments: ["", "tcp://", "tcp://:1", "node1:7702", "tcp://a:70000"])
  func others(text: String) { #expect(TCPEndpoint(text) == nil) }

  @Test("of a worker gets the address from which the worker connects")
  func addressOfConnection() {
    #expect(passedOn("tcp://*:7702", from: "10.0.0.7") == "tcp://10.0.0.7:7702")
    #expect(passedOn("tcp://*:7702", from: "fd00::7") == "tcp://[fd00::7]:7702")
  }

  @Test("of a worker on the coordinator's machine uses each peer's address for the coordinator")
  func besideCoordinator() {
    for loopback in ["127.0.0.1", "127.0.1.1", "::1"] {
      let told = passedOn("tcp://*:7702", from: loopback)
      #expect(reachable(told, coordinator: "tcp://node0:7700") == "tcp://node0:7702")
      #expect(reachable(told, coordinator: "tcp://127.0.0.1:7700") == "tcp://127.0.0.1:7702")
    }
  }

  @Test("that an operator has chosen is kept")
  func advertised() {
    let said = announced("tcp://[::]:7703", host: "gate.example.org")
    #expect(passedOn(said, from: "10.0.0.7") == "tcp://gate.example.org:7703")
    #expect(reachable(said, coordinator: "tcp://node0:7700") == "tcp://gate.example.org:7703")
  }

  @Test("is a loopback address if the coordinator's is, unless the worker advertises another")
  func listening() {
    let hosts = [
      "127.0.0.1": "127.0.0.1", "localhost": "127.0.0.1", "[::1]": "::1", "node0": "*",
      "10.0.0.7": "*", "127.example.org": "*",
    ]
    for (host, expected) in hosts {
      let coordinator = "tcp://\(host):7700"
      #expect(listeningHost(coordinator: coordinator, advertised: nil) == expected)
      #expect(listeningHost(coordinator: coordinator, advertised: "node1") == "*")
    }
    #expect(reachable("tcp://*:1", coordinator: "tcp://localhost:7700") == "tcp://127.0.0.1:1")
  }

  @Test("takes the first free port of a range, and fails when there is none")
  func firstFree() async throws {
    func listen(_ ports: ClosedRange<Int>) throws -> MessageServer {
      try bindFirstFree(ports, at: "127.0.0.1") { endpoint throws(TransportError) in
        try MessageServer(endpoint: endpoint, security: .plainForBenchmarks)
      }
    }
    let first = try listen(0...0)
    #expect(TCPEndpoint(first.endpoint)?.host == "127.0.0.1")
    let taken = try #require(TCPEndpoint(first.endpoint)?.port)
    let second = try listen(taken...taken + 20)
    #expect(TCPEndpoint(second.endpoint)?.port ?? 0 > taken)
    #expect(throws: TransportError.self) { try listen(taken...taken) }
    await first.close()
    await second.close()
  }
}

@Suite("A server on all addresses") struct AllAddressesTests {
  @Test(
    "is reached by IPv4 and IPv6, and sees where its peer connects from",
    arguments: ["127.0.0.1", "::1"]) func peerAddress(host: String) async throws
  {
    let server = try MessageServer(endpoint: "tcp://*:*", security: .plainForBenchmarks)
    let port = try #require(TCPEndpoint(server.endpoint)?.port)
    let client = try MessageClient(
      endpoint: "\(TCPEndpoint(host: host, port: port))", security: .plainForBenchmarks)
    try #require(await client.connected())
    try client.send([Frame([1])])
    let incoming = try #require(await server.nextMessage())
    #expect(incoming.address == host)
    await client.close()
    await server.close()
  }
}

@Suite("A client without a connection") struct UnreachableTests {
  @Test("reports the reason once, and connects when the server is up")
  func reason() async throws {
    // On 127.0.0.1, another test could take the port while it is closed.
    let probe = try MessageServer(endpoint: "tcp://127.0.0.81:*", security: .plainForBenchmarks)
    let endpoint = probe.endpoint
    await probe.close()
    let client = try MessageClient(endpoint: endpoint, security: .plainForBenchmarks)
    guard case .unreachable(let reason) = await client.events.next() else {
      Issue.record("no reason was given")
      return
    }
    #expect(reason == "Connection refused")
    let server = try MessageServer(endpoint: endpoint, security: .plainForBenchmarks)
    guard case .connected = await client.events.next() else {
      Issue.record("not connected")
      return
    }
    await client.close()
    await server.close()
  }

  @Test("follows its server to another endpoint, and stays there when the old one ends")
  func moved() async throws {
    let loopback = try Loopback()
    let (old, new) = (try loopback.server(), try loopback.server())
    let client = try loopback.client("a", of: old)
    #expect(await client.connected())
    client.move(to: new.endpoint)
    #expect(await client.disconnected())
    #expect(await client.connected())
    try client.send([frame("here")])
    #expect(await new.nextMessage()?.frames.first?.text == "here")
    await old.close()
    // The client may have to reconnect once more.
    while (try? client.send([frame("still here")])) == nil { await Task.yield() }
    #expect(await new.nextMessage()?.frames.first?.text == "still here")
    await client.close()
    await new.close()
  }

  @Test("reports a host name that does not resolve") func unknownName() {
    #expect(ComdWire.unreachable(among: ["tcp://no-such-host.invalid:7700"])[0] != nil)
  }
}
