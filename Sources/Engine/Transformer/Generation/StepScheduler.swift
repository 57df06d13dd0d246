/// Schedules the tokens of a generator's next step.
///
/// Every request that has finished prefill decodes one token. The remaining token budget goes to
/// prefill, in order of priority and arrival. A prompt takes at most half of the remaining budget
/// while others follow it, so a long prompt stalls neither decoding nor short prompts. A waiting
/// request starts as soon as it has a batch slot and memory; while one waits for memory, no later
/// one starts.
///
/// The scheduler only plans: its owner must run every step that it returns.
struct StepScheduler {
  /// A request's part of a step: its next `rows` tokens.
  struct Part: Equatable {
    var id: Int
    var rows: Int
  }

  /// Whether a waiting request can begin.
  enum Start: Equatable {
    /// It begins; its first `cachedRows` tokens need not be computed.
    case now(cachedRows: Int)
    /// It waits for a prefix that another request is computing; requests after it may begin.
    case held
    case noMemory
  }

  struct Entry: Equatable {
    var id: Int
    var priority: Int
    var arrival: Int
    var promptRows: Int
    var lookahead: [Int32]
    var rows = 0

    /// The size of the next prefill chunk: up to `most` tokens, plus any that these attend to.
    func next(_ most: Int) -> Int {
      let count = max(0, min(promptRows - rows, most))
      return count == 0 || lookahead.isEmpty ? count : count + Int(lookahead[rows + count - 1])
    }
  }

  /// The maximum number of concurrent requests.
  let batchMax: Int
  /// The token budget of a step; an image with bidirectional attention is never split to fit it.
  let rowsMax: Int
  /// The waiting requests, ordered by priority and then by arrival.
  private(set) var waiting: [Entry] = []
  private(set) var running: [Entry] = []
  private var arrivals = 0

  /// - Precondition: `rowsMax > batchMax`, so that a full decode batch leaves a budget for prefill.
  init(batchMax: Int, rowsMax: Int) {
    precondition(batchMax > 0 && rowsMax > batchMax, "\(rowsMax) rows for \(batchMax) requests")
    self.batchMax = batchMax
    self.rowsMax = rowsMax
  }

  /// - Parameters:
  ///   - priority: higher goes first.
  ///   - lookahead: for the prompt's tokens, as `AttentionLayout.lookahead`.
  mutating func add(_ id: Int, priority: Int, promptRows: Int, lookahead: [Int32] = []) {
    let entry = Entry(
      id: id, priority: priority, arrival: arrivals, promptRows: promptRows, lookahead: lookahead)
    arrivals += 1
    waiting.insert(entry, at: waiting.firstIndex { comes(entry, before: $0) } ?? waiting.count)
  }

  /// Replaces a running request by one with a longer prompt, which inherits its computed tokens.
  mutating func replace(_ id: Int, by new: Int, promptRows: Int, lookahead: [Int32]) {
    for index in running.indices where running[index].id == id {
      running[index].id = new
      running[index].promptRows = promptRows
      running[index].lookahead = lookahead
    }
  }

  mutating func remove(_ id: Int) {
    waiting.removeAll { $0.id == id }
    running.removeAll { $0.id == id }
  }

  /// The parts of the next step: decode first, then prefill.
  ///
  /// - Parameters:
  ///   - prefills: false: the step only decodes.
  ///   - start: called for requests in the order in which they should begin; one for which it
  ///     returns `.now` has begun.
  mutating func next(prefills: Bool = true, _ start: (_ id: Int) -> Start) -> [Part] {
    begin(start)
    var parts = running.filter { $0.rows >= $0.promptRows }.map { Part(id: $0.id, rows: 1) }
    let prompts = running.filter { prefills && $0.rows < $0.promptRows }
    for (entry, rows) in zip(prompts, shares(prompts, of: rowsMax - parts.count)) where rows > 0 {
      parts.append(Part(id: entry.id, rows: rows))
    }
    for part in parts {
      for index in running.indices where running[index].id == part.id {
        running[index].rows += part.rows
      }
    }
    return parts
  }

  private mutating func begin(_ start: (_ id: Int) -> Start) {
    for entry in waiting {
      guard running.count < batchMax else { return }
      switch start(entry.id) {
      case .now(let cachedRows):
        var entry = entry
        entry.rows = cachedRows
        waiting.removeAll { $0.id == entry.id }
        running.insert(
          entry, at: running.firstIndex { comes(entry, before: $0) } ?? running.count)
      case .held: continue
      case .noMemory: return
      }
    }
  }

  /// Divides the token budget among prompts: in order, each gets at most half of the remainder, and
  /// the last one all of it. Any unused budget is then distributed in order.
  private func shares(_ prompts: [Entry], of rows: Int) -> [Int] {
    var left = rows
    var shares = prompts.enumerated().map { place, entry in
      let most = place == prompts.count - 1 ? left : (left + 1) / 2
      let share = entry.next(most)
      left -= share
      return share
    }
    for (place, entry) in prompts.enumerated() where left > 0 {
      let more = entry.next(shares[place] + left) - shares[place]
      shares[place] += more
      left -= more
    }
    return shares
  }

  private func comes(_ a: Entry, before b: Entry) -> Bool {
    (-a.priority, a.arrival) < (-b.priority, b.arrival)
  }
}
