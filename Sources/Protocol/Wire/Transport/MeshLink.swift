import CComdZeroMQ

extension MeshLoop {
  /// The outgoing connection to one member.
  final class Link {
    let peer: MeshPeer
    let socket: Socket
    private let name: String?
    private var sealer: Sealer?
    private var waiting: [Message] = []
    private var first = 0
    /// The next message, already sealed but not yet accepted by libzmq.
    private var next: [Frame]?

    init(_ peer: MeshPeer, _ socket: Socket, _ sealer: Sealer?, name: String?) {
      self.peer = peer
      self.name = name
      self.socket = socket
      self.sealer = sealer
    }

    /// Whether messages wait to be sent.
    var hasWork: Bool { next != nil || first < waiting.count }

    func add(_ message: Message) { waiting.append(message) }

    /// Sends waiting messages until libzmq accepts no more.
    func send() {
      while let frames = next ?? takeFirst() {
        next = nil
        if socket.send(frames) == .wouldBlock {
          next = frames
          return
        }
      }
    }

    func drop(sumsOnly: Bool) {
      waiting = sumsOnly ? waiting.dropFirst(first).filter { !$0.isSum } : []
      first = 0
    }

    private func takeFirst() -> [Frame]? {
      guard first < waiting.count else { return nil }
      let message = waiting[first]
      first += 1
      if first == waiting.count { drop(sumsOnly: false) }
      guard sealer == nil else { return sealer?.seal(message.head, message.payload) }
      let name = Frame(Array((name ?? "").utf8))
      return [name, Frame(message.head)] + (message.payload.map { [Frame($0)] } ?? [])
    }
  }
}
