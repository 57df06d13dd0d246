public import ComdMessages

/// Decides which chunk of a blob a worker requests next, and from which source. Does no I/O.
///
/// Chunks are requested from members that have them, and from the coordinator if no member has them
/// or a member is late. Each source has a window of outstanding requests, which grows while its
/// chunks arrive quickly. Each worker requests chunks in its own order, so that workers that start
/// together rarely request the same chunk from the coordinator and can exchange chunks.
public struct ChunkSchedule: Sendable {
  public enum Source: Hashable, Comparable, Sendable, CustomStringConvertible {
    case coordinator
    case member(String)

    public var description: String {
      switch self {
      case .coordinator: "the coordinator"
      case .member(let name): name
      }
    }
  }

  public struct Ask: Hashable, Sendable {
    public var source: Source
    public var chunk: Int
  }

  private struct SourceState {
    /// Nil until the member has reported its chunks.
    var has: ChunkSet?
    var addedAt: Moment
    var surveyedAt: Moment?
    /// When each outstanding chunk was requested.
    var asked: [Int: Moment] = [:]
    var window = 1
  }

  /// Maximum outstanding chunks per source.
  public static let windowMax = 8
  /// A window grows if a chunk takes less than `quick`, and shrinks if it takes more than `slow`.
  private static let quick = Duration.seconds(1)
  private static let slow = Duration.seconds(2)
  /// How long to wait for a new member's list of chunks before asking the coordinator.
  private static let surveyPatience = Duration.seconds(1)
  /// The same timeout when there is no other source.
  private static let onlySourcePatience = Duration.seconds(30)
  /// How often to poll a member that has only some of the chunks.
  private static let surveyEvery = Duration.milliseconds(250)
  /// An idle source is also asked for a chunk that is late from another source: one that has taken
  /// longer than both `lateAfter` and `lateFactor` times the usual delay.
  private static let lateAfter = Duration.seconds(2)
  private static let lateFactor = 3.0

  public private(set) var here: ChunkSet
  private var sources: [Source: SourceState] = [:]
  /// Sources that have sent corrupt data.
  private var banned: Set<Source> = []
  /// When each member was first added, so that a flapping member is waited for only once.
  private var metAt: [Source: Moment] = [:]
  /// For each outstanding chunk, the number of sources that were asked for it.
  private var askedOf: [Int: Int] = [:]
  private let order: Order
  /// Every chunk before this position in the order is either received or outstanding.
  private var cursor = 0
  /// Moving average of the time from requesting a chunk to receiving it.
  private var usualDelay = Duration.zero

  /// - Parameter seed: determines this worker's order of chunks.
  public init(here: ChunkSet, seed: UInt64, at now: Moment) {
    self.here = here
    order = Order(of: here.chunkCount, seed: seed)
    sources[.coordinator] = SourceState(has: ChunkSet(all: here.chunkCount), addedAt: now)
  }

  public var isComplete: Bool { here.isWhole }

  /// The names of members that are sources, in order.
  public var members: [String] {
    sources.keys.sorted().compactMap { if case .member(let name) = $0 { name } else { nil } }
  }

  /// Adds a member as a source. Its chunks are not known yet.
  public mutating func add(_ name: String, at now: Moment) {
    let source = Source.member(name)
    guard !banned.contains(source), sources[source] == nil else { return }
    let met = metAt[source] ?? now
    metAt[source] = met
    sources[source] = SourceState(addedAt: met)
  }

  /// False if the coordinator has sent corrupt data and no member has a missing chunk. This also
  /// ends the wait of members that fetch the same blob and would wait for each other forever.
  public func canContinue(at now: Moment) -> Bool {
    sources[.coordinator] != nil
      || sources.values.contains { state in
        guard let has = state.has else { return now - state.addedAt < Self.onlySourcePatience }
        return (0..<here.chunkCount).contains { has.contains($0) && !here.contains($0) }
      }
  }

  /// Records which chunks a member has. A member that reports a different chunk count is dropped as
  /// a source.
  public mutating func surveyed(_ name: String, has: ChunkSet) {
    guard has.chunkCount == here.chunkCount else { return lost(.member(name)) }
    sources[.member(name)]?.has = has
  }

  /// Marks a source as unreachable for now; its outstanding chunks are requested from others.
  public mutating func lost(_ source: Source) {
    putBack(source)
    if source != .coordinator { sources[source] = nil }
  }

  /// Bans a source that has sent corrupt data: it is not asked again.
  public mutating func ban(_ source: Source) {
    putBack(source)
    sources[source] = nil
    banned.insert(source)
  }

  private mutating func putBack(_ source: Source) {
    guard let state = sources[source] else { return }
    for chunk in state.asked.keys { settle(chunk) }
    sources[source]?.asked = [:]
    sources[source]?.window = 1
  }

  private mutating func settle(_ chunk: Int) {
    let others = (askedOf[chunk] ?? 1) - 1
    askedOf[chunk] = others > 0 ? others : nil
    if others == 0, !here.contains(chunk) { cursor = min(cursor, order.place(of: chunk)) }
  }

  /// Whether a received chunk is still missing. If so, verify it and call `take`.
  public func wants(_ chunk: Int) -> Bool {
    chunk >= 0 && chunk < here.chunkCount && !here.contains(chunk)
  }

  /// Records a chunk that was received and verified.
  public mutating func take(_ chunk: Int, from source: Source, at now: Moment) {
    here.insert(chunk)
    guard let asked = sources[source]?.asked.removeValue(forKey: chunk) else { return }
    settle(chunk)
    let took = now - asked
    usualDelay = usualDelay == .zero ? took : usualDelay * 0.875 + took * 0.125
    guard let window = sources[source]?.window else { return }
    if took < Self.quick {
      sources[source]?.window = min(window + 1, Self.windowMax)
    } else if took > Self.slow {
      sources[source]?.window = max(window - 1, 1)
    }
  }

  /// The requests to send now, so that every window is full.
  public mutating func asks(at now: Moment) -> [Ask] {
    var asks: [Ask] = []
    // Try members first, then the coordinator for the rest.
    for source in sources.keys.sorted().reversed() {
      while let state = sources[source], state.asked.count < state.window,
        let chunk = next(for: source, state, at: now)
      {
        sources[source]?.asked[chunk] = now
        askedOf[chunk, default: 0] += 1
        asks.append(Ask(source: source, chunk: chunk))
      }
    }
    return asks
  }

  /// The reachable members that are due to be polled for their chunks.
  ///
  /// Nobody is polled about a blob of one chunk: a member that lacks it refuses the request. Polls
  /// about thousands of images would otherwise arrive faster than they are answered.
  public mutating func surveys(at now: Moment, reachable: (String) -> Bool) -> [String] {
    members.filter { name in
      let source = Source.member(name)
      guard let state = sources[source], state.has?.isWhole != true, reachable(name) else {
        return false
      }
      if here.chunkCount == 1 {
        sources[source]?.has = ChunkSet(all: 1)
        return false
      }
      if let last = state.surveyedAt, now - last < Self.surveyEvery { return false }
      sources[source]?.surveyedAt = now
      return true
    }
  }

  private mutating func next(for source: Source, _ state: SourceState, at now: Moment) -> Int? {
    while cursor < here.chunkCount {
      let chunk = order.chunk(at: cursor)
      guard here.contains(chunk) || askedOf[chunk] != nil else { break }
      cursor += 1
    }
    guard let has = state.has else { return nil }
    if source == .coordinator, awaitsSurvey(at: now) { return nil }
    let others = source == .coordinator ? chunksOfPromptMembers(at: now) : []
    let isNeeded = !others.contains(where: \.isWhole)
    for place in cursor..<(isNeeded ? here.chunkCount : cursor) {
      let chunk = order.chunk(at: place)
      if here.contains(chunk) || askedOf[chunk] != nil || !has.contains(chunk) { continue }
      if others.contains(where: { $0.contains(chunk) }) { continue }
      return chunk
    }
    return state.asked.isEmpty ? lateChunk(has, at: now) : nil
  }

  private func awaitsSurvey(at now: Moment) -> Bool {
    sources.values.contains { $0.has == nil && now - $0.addedAt < Self.surveyPatience }
  }

  /// The chunks that members have, ignoring members with a late chunk: those may never send the
  /// others either.
  private func chunksOfPromptMembers(at now: Moment) -> [ChunkSet] {
    sources.compactMap { source, state in
      let isLate = state.asked.values.contains { now - $0 >= latenessMin }
      return source == .coordinator || isLate ? nil : state.has
    }
  }

  /// The delay after which a requested chunk counts as late.
  private var latenessMin: Duration { max(Self.lateAfter, usualDelay * Self.lateFactor) }

  /// The longest-overdue chunk that was requested from another source.
  private func lateChunk(_ has: ChunkSet, at now: Moment) -> Int? {
    var latest: (chunk: Int, since: Moment)?
    for (_, state) in sources {
      for (chunk, since) in state.asked
      where now - since >= latenessMin && askedOf[chunk] == 1 && has.contains(chunk)
        && !here.contains(chunk)
      {
        if let known = latest, (known.since, known.chunk) <= (since, chunk) { continue }
        latest = (chunk, since)
      }
    }
    return latest?.chunk
  }
}

/// A permutation of the chunks: `(start + place · step) mod count`, with `step` coprime to `count`.
private struct Order {
  private let count: Int
  private let start: Int
  private let step: Int
  /// The inverse of `step` modulo `count`, to find the place of a chunk.
  private let inverse: Int

  init(of count: Int, seed: UInt64) {
    self.count = count
    guard count > 1 else {
      start = 0
      step = 1
      inverse = 1
      return
    }
    start = Int(seed % UInt64(count))
    var step = max(1, Int(seed / UInt64(count) % UInt64(count)))
    var inverse = Order.inverse(of: step, modulo: count)
    while inverse == nil {
      step = step % (count - 1) + 1
      inverse = Order.inverse(of: step, modulo: count)
    }
    self.step = step
    self.inverse = inverse ?? 1
  }

  func chunk(at place: Int) -> Int { (start + place * step) % count }

  func place(of chunk: Int) -> Int { (chunk - start + count) % count * inverse % count }

  /// By the extended Euclidean algorithm; nil if the numbers have a common divisor.
  private static func inverse(of number: Int, modulo count: Int) -> Int? {
    var remainder = count
    var next = number
    var factor = 0
    var nextFactor = 1
    while next != 0 {
      let quotient = remainder / next
      (remainder, next) = (next, remainder - quotient * next)
      (factor, nextFactor) = (nextFactor, factor - quotient * nextFactor)
    }
    return remainder == 1 ? (factor + count) % count : nil
  }
}
