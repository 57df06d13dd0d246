import ComdKernels

/// A bounded pool of KV cache pages, allocated lazily.
///
/// A page may be held by several sequences and by the prefix cache. Only the sequence that took the
/// page, or one that continues it, writes to it, after the tokens that others read.
struct PagePool {
  typealias Page = Int

  let layout: PageLayout
  let capacity: Int
  /// Pages that sequences hold, each counted once.
  private(set) var usedCount = 0

  private struct Entry {
    var memory: FloatBuffer
    var users = 0
    var isKept = false
  }
  private var entries: [Entry] = []
  private var free: [Page] = []
  private static let slabBytes = 2 << 20

  /// - Parameter bytesMax: memory for all pages; determines `capacity`.
  init(_ layout: PageLayout, bytesMax: Int) {
    self.layout = layout
    capacity = bytesMax / Self.pageBytes(layout)
  }

  static func pageBytes(_ layout: PageLayout) -> Int { 4 * layout.words }

  var allocatedBytes: Int { entries.count * Self.pageBytes(layout) }

  /// Whether a page must be released before `take` can return one.
  var isEmpty: Bool { free.isEmpty && entries.count == capacity }

  func memory(_ page: Page) -> FloatBuffer { entries[page].memory }
  func isUsed(_ page: Page) -> Bool { entries[page].users > 0 }

  /// A page for one sequence, with arbitrary content.
  /// - Precondition: not `isEmpty`.
  mutating func take() -> Page {
    precondition(!isEmpty, "all \(capacity) pages are in use")
    if free.isEmpty { makeSlab() }
    let page = free.removeLast()
    use(page)
    return page
  }

  /// Allocates several pages as one slab that is large enough for a huge page. With small
  /// allocations, finding and clearing a page often takes the system longer than filling it.
  private mutating func makeSlab() {
    let stride = (layout.words + 15) / 16 * 16
    let count = min(capacity - entries.count, (Self.slabBytes / 4 + stride - 1) / stride)
    let memory = FloatBuffer(zeros: count * stride)
    for place in (0..<count).reversed() {
      free.append(entries.count + place)
    }
    for place in 0..<count {
      entries.append(Entry(memory: memory[place * stride..<place * stride + layout.words]))
    }
  }

  /// Adds a sequence that reads the page.
  mutating func use(_ page: Page) {
    if entries[page].users == 0 { usedCount += 1 }
    entries[page].users += 1
  }

  /// Removes a sequence that read the page.
  mutating func release(_ page: Page) {
    entries[page].users -= 1
    if entries[page].users > 0 { return }
    usedCount -= 1
    if !entries[page].isKept { free.append(page) }
  }

  /// Marks the page as held by the prefix cache.
  mutating func keep(_ page: Page) { entries[page].isKept = true }

  /// Marks the page as no longer held by the prefix cache.
  mutating func forget(_ page: Page) {
    entries[page].isKept = false
    if entries[page].users == 0 { free.append(page) }
  }
}
