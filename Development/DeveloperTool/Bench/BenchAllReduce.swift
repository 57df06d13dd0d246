import ArgumentParser
import Comd
import ComdBasics
import ComdKernels
import ComdWire
import ComdWorkerRuntime
import CommandLineTool
import Foundation
import Measurements

struct BenchAllReduce: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "allreduce",
    abstract: "All-reduce: sum an f32 vector over worker processes.",
    discussion: """
      Each process has a vector and receives the sum of all, computed and sent in the same way as \
      training gradients. All processes start a run together, and it takes as long as the \
      slowest; every sum is checked.

      To measure a network, start the members by hand on its machines, each with --join and its \
      own --member number, from 0; use --listen here, and the same --bytes and --workers \
      everywhere.

      Example:
        comd-dev bench allreduce --bytes 20MiB --workers 2 --plain
        comd-dev bench allreduce --bytes 20MiB --workers 2 --listen tcp://node0:7790
        comd-dev bench allreduce --bytes 20MiB --workers 2 --join tcp://node0:7790 --member 1
      """)

  @Option(help: "The size of the vector.")
  var bytes = Bytes(20 << 20)
  @Option(help: "Worker processes.")
  var workers = 2
  @Flag(help: "Disable encryption.")
  var plain = false
  @Option(help: "The number format that is sent: f32 or bf16.")
  var gradientDtype = FloatFormat.f32
  @Option(help: "The endpoint at which to wait for members on other machines.")
  var listen: String?
  @Option(help: "Take part as a member; the endpoint of the process that measures.")
  var join: String?
  @Option(help: "The number of this member, from 0.")
  var member: Int?
  @OptionGroup var options: BenchOptions

  func validate() throws {
    try require("--workers", workers, in: 1...64)
    try require("--bytes", bytes.count, in: 4...(8 << 30))
    if (join == nil) != (member == nil) {
      throw ValidationError("--join and --member must be given together.")
    }
    if let member { try require("--member", member, in: 0...(workers - 1)) }
    if listen != nil, join != nil { throw ValidationError("Give either --listen or --join.") }
  }

  func run() async throws {
    if let member, let join { return try await takePart(as: member, coordinator: join) }
    let server = try MessageServer(
      endpoint: listen ?? "tcp://127.0.0.1:*", security: .plainForBenchmarks)
    let crew = BenchMembers()
    defer { crew.end() }
    if listen == nil {
      try crew.start((0..<workers).map { arguments(member: $0, coordinator: server.endpoint) })
    } else {
      log("waiting for \(workers) members at \(server.endpoint)")
    }
    let rounds = options.runs
    let seconds = try await crew.during {
      var coordinator = SumCoordinator(server: server, members: workers)
      try await coordinator.seatAll()
      _ = try await coordinator.sum(round: 1)
      let progress = CommandLineTool.terminal.progress(
        "bench allreduce", unit: "runs", total: rounds)
      var seconds: [Double] = []
      for round in 0..<rounds {
        seconds.append(try await coordinator.sum(round: round + 2))
        progress.update(round + 1)
      }
      return seconds
    }
    await server.close()
    try tell(
      "allreduce", unit: "sums/s", values: seconds.map { 1 / $0 }, isWaitedFor: true, options)
  }

  private func arguments(member: Int, coordinator: String) -> [String] {
    [
      "bench", "allreduce", "--member", "\(member)", "--join", coordinator, "--workers",
      "\(workers)",
      "--bytes", "\(bytes.count)", "--threads",
      "\(max(1, options.computing.threads / workers))", "--gradient-dtype", gradientDtype.rawValue,
    ] + (plain ? ["--plain"] : [])
  }

  /// Runs one member: computes a sum on each request, until the measuring process exits.
  private func takePart(as index: Int, coordinator: String) async throws {
    keepFreedMemory()
    let member = try SumMember(
      index: index, members: workers, elements: Int(bytes.count) / 4, coordinator: coordinator,
      gradientFormat: gradientDtype, isPlain: plain, log: makeQuietLogger("allreduce"))
    let client = try MessageClient(endpoint: coordinator, security: .plainForBenchmarks)
    while let event = await client.events.next() {
      switch event {
      case .connected: try client.send([Frame(SumWord.here(member: index, member.address))])
      case .unreachable: continue
      case .disconnected, .refused:
        await client.close()
      case .message(let frames):
        guard let frame = frames.first else { continue }
        switch try SumWord(frame) {
        case .meet(let seats): await member.meet(seats)
        case .sum(let round):
          let taken = try await member.sum(round: round)
          try client.send([Frame(SumWord.done(seconds: taken / .seconds(1)))])
        case .check:
          try client.send([Frame(SumWord.checked(isExact: await member.check()))])
        case .here, .done, .checked: break
        }
      }
    }
    await member.close()
  }
}

/// The messages between the measuring process and the members.
private enum SumWord: Codable {
  case here(member: Int, SumAddress)
  case meet([SumAddress])
  case sum(round: Int)
  case done(seconds: Double)
  /// Sent when all are done, as the check takes longer than the sum.
  case check
  case checked(isExact: Bool)

  init(_ frame: Frame) throws {
    self = try JSONDecoder().decode(SumWord.self, from: Data(frame.bytes))
  }
}

extension Frame {
  fileprivate init(_ word: SumWord) throws { self.init([UInt8](try JSONEncoder().encode(word))) }
}

/// The measuring process's side; it identifies the members by their connections.
private struct SumCoordinator {
  let server: MessageServer
  let members: Int
  var seats: [Int: (connection: ConnectionID, seat: SumAddress)] = [:]

  /// Waits for all members and sends each the addresses of the others.
  mutating func seatAll() async throws {
    while seats.count < members {
      let (word, sender) = try await next()
      if case .here(let member, let address) = word {
        let reached = passedOn(address.endpoint, from: sender.address)
        seats[member] = (
          sender.connection, SumAddress(endpoint: reached, publicKey: address.publicKey)
        )
      }
    }
    try tellAll(.meet((0..<members).compactMap { seats[$0]?.seat }))
  }

  /// Runs one all-reduce and returns the seconds of the slowest member.
  func sum(round: Int) async throws -> Double {
    let seconds = try await all(.sum(round: round)) { word in
      if case .done(let seconds) = word { seconds } else { nil }
    }
    let exact = try await all(.check) { word in
      if case .checked(let isExact) = word { isExact } else { nil }
    }
    if exact.contains(false) {
      throw ComdError.failed("round \(round): a member computed a wrong sum")
    }
    return seconds.max() ?? 0
  }

  /// Sends a message to all members and waits for their answers.
  private func all<Answer>(
    _ word: SumWord, _ answer: (SumWord) -> Answer?
  ) async throws -> [Answer] {
    try tellAll(word)
    var answers: [Answer] = []
    while answers.count < members {
      if let said = answer(try await next().word) { answers.append(said) }
    }
    return answers
  }

  private func tellAll(_ word: SumWord) throws {
    for member in seats.values { try server.send([try Frame(word)], to: member.connection) }
  }

  private func next() async throws -> (word: SumWord, sender: Incoming) {
    while let event = await server.events.next() {
      if case .message(let incoming) = event, let frame = incoming.frames.first {
        return (try SumWord(frame), incoming)
      }
    }
    throw CancellationError()
  }
}
