/// Scratch memory that is allocated once and reused, so that hot loops allocate nothing.
///
/// `floats` returns the next free part; `scope` frees at its end everything that was taken inside.
/// Freed memory is reused, so a window kept after its scope will show other values. Use an arena
/// from one thread at a time.
public final class Arena {
  private var blocks: [FloatBuffer] = []
  private var block = 0
  private var used = 0
  /// The most floats ever in use at one time, including unused ends of blocks.
  public private(set) var peakCount = 0

  public init() {}

  /// `count` floats, aligned to 64 bytes, **not set to 0**.
  public func floats(_ count: Int) -> FloatBuffer {
    precondition(count >= 0, "a count of 0 or more expected, \(count) given")
    let size = (count + 15) & ~15
    while block < blocks.count, used + size > blocks[block].count {
      block += 1
      used = 0
    }
    if block == blocks.count {
      let capacity = blocks.reduce(0) { $0 + $1.count }
      blocks.append(FloatBuffer(zeros: max(size, capacity, 16_384)))
    }
    defer { used += size }
    let before = blocks[..<block].reduce(0) { $0 + $1.count }
    peakCount = max(peakCount, before + used + size)
    return blocks[block][used..<used + count]
  }

  /// Runs `body`, then frees everything taken inside it.
  public func scope<Result, Failure: Error>(
    _ body: () throws(Failure) -> Result
  ) throws(Failure) -> Result {
    let blockBefore = block
    let usedBefore = used
    defer {
      block = blockBefore
      used = usedBefore
    }
    return try body()
  }

  /// Frees everything.
  public func reset() {
    block = 0
    used = 0
  }
}
