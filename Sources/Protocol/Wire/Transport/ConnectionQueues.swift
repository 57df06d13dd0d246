import ComdPlatform

/// A work queue for each connection of a server. Items of one connection are processed in order,
/// those of different connections concurrently, so that a slow peer delays no other.
public final class ConnectionQueues<Item: Sendable>: Sendable {
  private typealias Queue = (connection: ConnectionID, items: AsyncStream<Item>)

  private let itemsMax: Int
  private let open = Mutex<[ConnectionID: AsyncStream<Item>.Continuation]>([:])
  private let queues: AsyncStream<Queue>
  private let continuation: AsyncStream<Queue>.Continuation

  /// - Parameter itemsMax: the most items that may wait on one connection.
  public init(itemsMax: Int) {
    self.itemsMax = itemsMax
    (queues, continuation) = AsyncStream.makeStream()
  }

  /// - Returns: false when the connection's queue is full; the item is not added.
  public func put(_ item: Item, on connection: ConnectionID) -> Bool {
    let queue = open.withLock { open in
      if let queue = open[connection] { return queue }
      let (items, queue) = AsyncStream<Item>.makeStream(
        bufferingPolicy: .bufferingOldest(itemsMax))
      open[connection] = queue
      continuation.yield((connection, items))
      return queue
    }
    if case .enqueued = queue.yield(item) { return true }
    return false
  }

  /// Closes the queue of a connection that has ended. Items in it are still processed.
  func end(_ connection: ConnectionID) {
    open.withLock { $0.removeValue(forKey: connection) }?.finish()
  }

  /// Processes a server's events until its socket is closed.
  ///
  /// - Parameters:
  ///   - take: called with each message, in order; puts the resulting work into a queue.
  ///   - left: called when a connection has ended.
  ///   - work: processes one item from a connection's queue.
  public func serve(
    _ server: MessageServer, take: @Sendable (Incoming) async -> Void,
    left: @Sendable (ConnectionID) async -> Void = { _ in },
    work: @escaping @Sendable (Item, ConnectionID) async -> Void
  ) async {
    await withDiscardingTaskGroup { group in
      group.addTask { await self.run(work) }
      while let event = await server.events.next() {
        switch event {
        case .message(let incoming): await take(incoming)
        case .closed(let connection):
          end(connection)
          await left(connection)
        // The peer repeats its request after it has reconnected.
        case .undeliverable(let connection, _): end(connection)
        }
      }
      finish()
      group.cancelAll()
    }
  }

  /// Processes all queues until `finish` was called and they are empty.
  func run(_ work: @escaping @Sendable (Item, ConnectionID) async -> Void) async {
    await withDiscardingTaskGroup { group in
      for await queue in queues {
        group.addTask { for await item in queue.items { await work(item, queue.connection) } }
      }
    }
  }

  func finish() {
    continuation.finish()
    for queue in open.withLock({ $0.values }) { queue.finish() }
  }
}
