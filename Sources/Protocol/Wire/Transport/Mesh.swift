import ComdPlatform

/// The address and key of a mesh's member.
public struct MeshPeer: Hashable, Sendable {
  public var name: String
  /// The endpoint of its TCP socket.
  public var endpoint: String
  /// In Z85.
  public var publicKey: String

  public init(name: String, endpoint: String, publicKey: String) {
    self.name = name
    self.endpoint = endpoint
    self.publicKey = publicKey
  }
}

/// A message received over a mesh.
public struct MeshMessage: Sendable {
  /// The sender: the allow-list's name for the key that sealed the message.
  public var peer: String
  public var head: [UInt8]
  /// The receiver may write into it.
  public var payload: Payload?
}

public enum MeshSecurity: Sendable {
  /// Every frame is sealed with AES-256-GCM, with a key that both ends derive from their key pairs.
  /// In the handshake, a peer proves its identity with a second secret derived from them.
  case sealed(CurveKeyPair, AllowList)
  /// Neither encrypted nor authenticated: for measuring what that costs.
  case plainForBenchmarks(as: String)
}

/// Peer-to-peer connections for exchanging large messages.
///
/// One thread sends, receives, seals and opens all frames. It also runs the actor that has the mesh
/// as its executor, so that received data is processed while it is in that core's cache.
public final class Mesh: SerialExecutor {
  public let endpoint: String
  private let jobs = Mutex(Jobs())
  private let wakeUp: WakeUp
  private let thread = LoopThread()
  // Created before the thread starts and then used only on it, which `loop` checks.
  private nonisolated(unsafe) let owned: MeshLoop

  fileprivate struct Jobs {
    var waiting: [UnownedJob] = []
    var isClosed = false
  }

  /// - Parameter endpoint: a TCP endpoint; with the port `*` the system chooses one.
  public init(
    endpoint: String, security: MeshSecurity, limits: SocketLimits = .mesh
  ) throws(TransportError) {
    wakeUp = try WakeUp()
    let loop = try MeshLoop(endpoint: endpoint, security: security, limits: limits, wakeUp)
    unsafe owned = loop
    self.endpoint = loop.endpoint
  }

  /// Starts the mesh's thread.
  /// - Parameter receive: called on the mesh's thread with each message.
  public func start(_ receive: @escaping @Sendable (MeshMessage) -> Void) {
    thread.start("mesh") { [self] in
      wakeUp.adoptThread()
      while true {
        let (waiting, isClosed) = jobs.withLock { jobs in
          defer { jobs.waiting = [] }
          return (jobs.waiting, jobs.isClosed)
        }
        for job in waiting { unsafe job.runSynchronously(on: asUnownedSerialExecutor()) }
        if isClosed && waiting.isEmpty { break }
        // Do not wait once closed: the last jobs may have enqueued others, and nothing would wake
        // this thread.
        if !isClosed { unsafe owned.turn(receive) }
      }
      unsafe owned.close()
    }
  }

  public func enqueue(_ job: consuming ExecutorJob) {
    let job = UnownedJob(job)
    let wasEmpty = jobs.withLock { jobs in
      defer { jobs.waiting.append(job) }
      return jobs.waiting.isEmpty
    }
    if wasEmpty { wakeUp.signal() }
  }

  public func checkIsolated() {
    precondition(wakeUp.isOnItsThread, "only on the mesh's thread")
  }

  /// Ends the thread; unsent messages are dropped.
  public func close() async {
    jobs.withLock { $0.isClosed = true }
    wakeUp.signal()
    await thread.wait()
  }

  // Only on the mesh's thread: from the actor that it runs, or from `receive`.

  private var loop: MeshLoop {
    checkIsolated()
    return unsafe owned
  }

  /// Sets the members: connects to new ones and disconnects from those not in `peers`.
  public func connect(to peers: [MeshPeer]) throws(TransportError) { try loop.connect(to: peers) }

  /// Queues a message for members; other names are ignored. `payload` is read only when it is sent,
  /// so it must not change until it was sent or dropped.
  public func send(_ head: [UInt8], _ payload: Payload?, to peers: [String], isSum: Bool = false) {
    for peer in peers {
      loop.links[peer]?.add(MeshLoop.Message(head: head, payload: payload, isSum: isSum))
    }
  }

  /// Drops unsent messages: all, or only those that were sent with `isSum`.
  public func dropUnsent(sumsOnly: Bool = false) {
    for link in loop.links.values { link.drop(sumsOnly: sumsOnly) }
  }

  /// Number of received messages that were dropped: from unknown senders, modified, or replayed.
  public var dropped: Int { loop.dropped }
}
