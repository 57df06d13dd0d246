import ComdBasics

/// A tree of cached prompt prefixes: a node is a KV cache page, and its ancestors are the pages
/// before it.
///
/// Prompts are identified by their token keys (`PreparedPrompt.keys`), compared in full. At most
/// `pagesMax` pages are kept; the least recently used one is evicted first, with its descendants.
struct PrefixCache {
  /// The cached prefix of a prompt.
  struct Match {
    /// Whole pages, to be read in place.
    var pages: [PagePool.Page] = []
    /// A page of which only the first tokens match, to be copied.
    var partial: (page: PagePool.Page, rows: Int)?
    var rows = 0
  }

  private struct Node {
    /// Keys of the page's tokens; fewer than `pageRows` if the prompt ended here.
    var keys: ArraySlice<Int>
    var page: PagePool.Page
    var parent: Int?
    /// Sorted by their keys.
    var children: [Int] = []
    /// Neighbors in the LRU list.
    var older: Int?
    var newer: Int?
    var usedAt: UInt64 = 0
  }

  let pagesMax: Int
  private let pageRows: Int
  /// Slots of removed nodes are reused.
  private var nodes: [Node] = []
  private var free: [Int] = []
  /// Sorted by their keys.
  private var roots: [Int] = []
  /// The ends of the LRU list. A node is always used together with its ancestors and counts as
  /// older than they are, so the oldest node has no children.
  private var oldest: Int?
  private var newest: Int?
  private var uses: UInt64 = 0

  init(pagesMax: Int, pageRows: Int) {
    self.pagesMax = pagesMax
    self.pageRows = pageRows
  }

  var count: Int { nodes.count - free.count }

  /// The longest cached prefix of at most `rowsMax` tokens; marks its pages as used.
  mutating func find(_ keys: [Int], rowsMax: Int) -> Match {
    var match = Match()
    var way: [Int] = []
    while match.rows < rowsMax {
      let siblings = way.last.map { nodes[$0].children } ?? roots
      guard let (node, common) = best(siblings, keys[match.rows..<rowsMax]) else { break }
      way.append(node)
      match.rows += common
      if common < pageRows {
        match.partial = (nodes[node].page, common)
        break
      }
      match.pages.append(nodes[node].page)
    }
    uses += 1
    for node in way.reversed() { touch(node) }
    return match
  }

  /// The sibling that shares the most leading tokens with a prompt; nil if none shares any.
  /// Siblings are sorted, so it is one of the two next to the prompt's insertion point.
  private func best(_ siblings: [Int], _ keys: ArraySlice<Int>) -> (node: Int, common: Int)? {
    let place = place(of: keys, among: siblings)
    var best: (node: Int, common: Int)?
    for sibling in siblings[max(0, place - 1)..<min(place + 1, siblings.count)] {
      let common = commonCount(nodes[sibling].keys, keys)
      if common > best?.common ?? 0 { best = (sibling, common) }
    }
    return best
  }

  /// The insertion point: the first sibling whose keys do not sort before these.
  private func place(of keys: ArraySlice<Int>, among siblings: [Int]) -> Int {
    siblings.indices.partitioningIndex { !nodes[siblings[$0]].keys.lexicographicallyPrecedes(keys) }
  }

  /// Caches the pages of a prompt's first `rows` tokens, except tokens that are already cached.
  mutating func keep(
    _ keys: [Int], rows: Int, pages: [PagePool.Page], in pool: inout PagePool
  ) {
    guard pagesMax > 0 else { return }
    var way: [Int] = []
    uses += 1
    for (depth, start) in stride(from: 0, to: rows, by: pageRows).enumerated() {
      let block = keys[start..<min(start + pageRows, rows)]
      let siblings = way.last.map { nodes[$0].children } ?? roots
      if let (node, common) = best(siblings, block), common == block.count {
        way.append(node)
      } else if count < pagesMax || evict(from: &pool) {
        way.append(insert(Node(keys: block, page: pages[depth], parent: way.last), &pool))
      } else {
        break
      }
      // Marked as used, so that `evict` does not remove the prompt's own prefix.
      if let node = way.last { touch(node) }
    }
    for node in way.reversed() { touch(node) }
  }

  private mutating func insert(_ new: Node, _ pool: inout PagePool) -> Int {
    let node = free.popLast() ?? nodes.count
    if node == nodes.count { nodes.append(new) } else { nodes[node] = new }
    if let parent = new.parent {
      let place = place(of: new.keys, among: nodes[parent].children)
      nodes[parent].children.insert(node, at: place)
    } else {
      roots.insert(node, at: place(of: new.keys, among: roots))
    }
    pool.keep(new.page)
    return node
  }

  /// Evicts a page that no sequence reads, so that the pool has a free one.
  /// - Parameter spared: a page to keep, with its ancestors.
  /// - Returns: false if there is no such page.
  mutating func evictUnused(in pool: inout PagePool, sparing spared: PagePool.Page? = nil) -> Bool {
    var next = oldest
    while let node = next {
      if !pool.isUsed(nodes[node].page), !reaches(spared, from: node) {
        remove(node, from: &pool)
        return true
      }
      next = nodes[node].newer
    }
    return false
  }

  /// Evicts the least recently used page, unless it belongs to the current use.
  private mutating func evict(from pool: inout PagePool) -> Bool {
    guard let oldest, nodes[oldest].usedAt < uses else { return false }
    remove(oldest, from: &pool)
    return true
  }

  /// Whether a page belongs to a node or to one of its descendants.
  private func reaches(_ page: PagePool.Page?, from node: Int) -> Bool {
    guard let page else { return false }
    return nodes[node].page == page || nodes[node].children.contains { reaches(page, from: $0) }
  }

  /// Removes a node and its descendants.
  private mutating func remove(_ node: Int, from pool: inout PagePool) {
    pool.forget(nodes[node].page)
    for child in nodes[node].children { remove(child, from: &pool) }
    if let parent = nodes[node].parent {
      nodes[parent].children.removeAll { $0 == node }
    } else {
      roots.removeAll { $0 == node }
    }
    unlink(node)
    nodes[node].keys = []
    free.append(node)
  }

  // MARK: - LRU order

  private mutating func touch(_ node: Int) {
    nodes[node].usedAt = uses
    if newest == node { return }
    unlink(node)
    nodes[node].older = newest
    if let newest { nodes[newest].newer = node }
    newest = node
    if oldest == nil { oldest = node }
  }

  private mutating func unlink(_ node: Int) {
    let older = nodes[node].older
    let newer = nodes[node].newer
    if let older { nodes[older].newer = newer } else if oldest == node { oldest = newer }
    if let newer { nodes[newer].older = older } else if newest == node { newest = older }
    nodes[node].older = nil
    nodes[node].newer = nil
  }
}

/// The length of the common prefix of two lists.
func commonCount(_ a: ArraySlice<Int>, _ b: ArraySlice<Int>) -> Int {
  let most = min(a.count, b.count)
  var count = 0
  while count < most, a[a.startIndex + count] == b[b.startIndex + count] { count += 1 }
  return count
}
