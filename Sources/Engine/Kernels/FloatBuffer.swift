import Glibc

/// A bounds-checked view of shared f32 memory, which every kernel reads and writes.
///
/// A copy of a `FloatBuffer` is another view of the same memory, as with a pointer; a slice
/// `x[a..<b]` is a view of a part of it. The memory lives as long as any view of it. Out-of-bounds
/// reads, writes and slices trap.
///
/// It is `Sendable` because models are shared by threads that only read them. If any thread writes,
/// the caller must synchronise it with all other access, as with a pointer.
@safe
public struct FloatBuffer: Sendable {
  private let memory: FloatMemory
  // Shared mutable memory is the purpose of this type; see its documentation for the rule.
  nonisolated(unsafe) let base: UnsafeMutablePointer<Float>
  public let count: Int

  private init(memory: FloatMemory, base: UnsafeMutablePointer<Float>, count: Int) {
    self.memory = memory
    unsafe self.base = base
    self.count = count
  }

  /// `count` new zeros, aligned to 64 bytes.
  ///
  /// Buffers of 2 MiB and more use huge pages if the operating system has some: with pages of 4 KiB
  /// a large matmul spends up to a third of its time on address translation. Memory that is never
  /// touched is never allocated.
  public init(zeros count: Int) {
    precondition(count >= 0, "a count of 0 or more expected, \(count) given")
    let memory = FloatMemory(allocating: count)
    unsafe self.init(memory: memory, base: memory.base, count: count)
  }

  /// `count` uninitialised values, aligned to 64 bytes.
  public init(uninitialized count: Int) {
    precondition(count >= 0, "a count of 0 or more expected, \(count) given")
    let memory = FloatMemory(allocating: count, isCleared: false)
    unsafe self.init(memory: memory, base: memory.base, count: count)
  }

  /// New memory, aligned to 64 bytes, that holds `values`.
  public init(_ values: [Float]) {
    self.init(zeros: values.count)
    copy(from: values)
  }

  /// A window on memory that `owner` keeps alive, such as bytes received from a socket.
  ///
  /// Nil if the bytes are not aligned or their count is no multiple of 4.
  public init?(keeping owner: any Sendable, _ bytes: UnsafeRawBufferPointer) {
    let size = MemoryLayout<Float>.size
    guard let start = bytes.baseAddress, bytes.count % size == 0,
      Int(bitPattern: start) % MemoryLayout<Float>.alignment == 0
    else { return nil }
    let memory = unsafe FloatMemory(keeping: owner, UnsafeMutableRawPointer(mutating: start))
    unsafe self.init(memory: memory, base: memory.base, count: bytes.count / size)
  }

  public var isEmpty: Bool { count == 0 }

  public subscript(index: Int) -> Float {
    get {
      precondition(index >= 0 && index < count, "index \(index) not in 0..<\(count)")
      return unsafe base[index]
    }
    nonmutating set {
      precondition(index >= 0 && index < count, "index \(index) not in 0..<\(count)")
      unsafe base[index] = newValue
    }
  }

  /// A window on a part of the same memory.
  public subscript(range: Range<Int>) -> FloatBuffer {
    precondition(
      range.lowerBound >= 0 && range.upperBound <= count, "\(range) not in 0..<\(count)")
    return unsafe FloatBuffer(memory: memory, base: base + range.lowerBound, count: range.count)
  }

  /// A copy of the values.
  public var array: [Float] {
    unsafe Array(UnsafeBufferPointer(start: base, count: count))
  }

  public func fill(_ value: Float) {
    unsafe base.update(repeating: value, count: count)
  }

  /// Overwrites all values. The windows may overlap.
  /// - Precondition: equal counts.
  public func copy(from other: FloatBuffer) {
    precondition(count == other.count, "\(count) values expected, \(other.count) given")
    unsafe base.update(from: other.base, count: count)
  }

  /// Overwrites all values.
  /// - Precondition: equal counts.
  public func copy(from values: [Float]) {
    precondition(count == values.count, "\(count) values expected, \(values.count) given")
    unsafe values.withUnsafeBufferPointer { source in
      if let start = source.baseAddress { unsafe base.update(from: start, count: count) }
    }
  }

  /// Lends the memory to a reader or writer of raw buffers (a file loader, a socket).
  public func withUnsafeMutableBufferPointer<Result, Failure: Error>(
    _ body: (UnsafeMutableBufferPointer<Float>) throws(Failure) -> Result
  ) throws(Failure) -> Result {
    try unsafe body(UnsafeMutableBufferPointer(start: base, count: count))
  }

  /// Allocates all pages now, instead of each when it is first written.
  ///
  /// Values do not change, and may be read and written meanwhile. Has no effect below 2 MiB or
  /// before Linux 5.14.
  public func prefault() {
    let populateWrite: Int32 = 23  // MADV_POPULATE_WRITE, which older headers do not have
    _ = unsafe madvise(base, count * MemoryLayout<Float>.stride, populateWrite)
  }

  /// Whether two windows are the same one.
  public static func === (a: FloatBuffer, b: FloatBuffer) -> Bool {
    unsafe a.base == b.base && a.count == b.count
  }

  /// True when the two windows share at least one value.
  func overlaps(_ other: FloatBuffer) -> Bool {
    unsafe base < other.base + other.count && other.base < base + count
  }
}

/// Owns the memory behind `FloatBuffer`: allocated, mapped, or kept by another object.
@safe
private final class FloatMemory: Sendable {
  private enum Origin {
    case allocated
    case mapped(bytes: Int)
    case kept(by: any Sendable)
  }

  nonisolated(unsafe) let base: UnsafeMutablePointer<Float>
  nonisolated(unsafe) private let start: UnsafeMutableRawPointer
  private let origin: Origin

  private static let hugePageBytes = 2 << 20

  init(allocating count: Int, isCleared: Bool = true) {
    // Whole cache lines, so that no two allocations share one.
    let bytes = max(64, (count * MemoryLayout<Float>.stride + 63) & ~63)
    if bytes >= Self.hugePageBytes, let zeros = unsafe Self.hugePages(bytes) {
      unsafe start = zeros.start
      unsafe base = zeros.base
      unsafe origin = .mapped(bytes: zeros.bytes)
      return
    }
    let memory = UnsafeMutableRawPointer.allocate(byteCount: bytes, alignment: 64)
    if isCleared { unsafe memory.initializeMemory(as: UInt8.self, repeating: 0, count: bytes) }
    unsafe start = memory
    unsafe base = memory.bindMemory(to: Float.self, capacity: bytes / 4)
    origin = .allocated
  }

  /// Zeros from the operating system, aligned to a huge page; nil when it has no more memory.
  private static func hugePages(
    _ bytes: Int
  ) -> (start: UnsafeMutableRawPointer, base: UnsafeMutablePointer<Float>, bytes: Int)? {
    if let (start, whole) = unsafe reservedHugePages(bytes) {
      return unsafe (start, start.bindMemory(to: Float.self, capacity: bytes / 4), whole)
    }
    let reserved = bytes + hugePageBytes
    guard let mapped = unsafe map(reserved) else { return nil }
    let aligned = unsafe mapped.alignedUp(toMultipleOf: hugePageBytes)
    // Advice only: without huge pages the memory is as good as any other.
    _ = unsafe madvise(aligned, bytes, MADV_HUGEPAGE)
    return unsafe (mapped, aligned.bindMemory(to: Float.self, capacity: bytes / 4), reserved)
  }

  /// Memory from the huge pages that the machine reserves for programs (`vm.nr_hugepages`). The
  /// host of a virtual machine does not reclaim these when they are free, so it need not allocate
  /// them again.
  /// - Returns: nil when there are not enough, or an eighth or more would be left unused.
  private static func reservedHugePages(
    _ bytes: Int
  ) -> (start: UnsafeMutableRawPointer, bytes: Int)? {
    let whole = (bytes + hugePageBytes - 1) / hugePageBytes * hugePageBytes
    guard whole - bytes < bytes / 8 else { return nil }
    // The logarithm of the page size, as a machine may have huge pages of several sizes.
    let size = Int32(hugePageBytes.trailingZeroBitCount) << MAP_HUGE_SHIFT
    guard let start = unsafe map(whole, MAP_HUGETLB | size) else { return nil }
    return unsafe (start, whole)
  }

  private static func map(_ bytes: Int, _ more: Int32 = 0) -> UnsafeMutableRawPointer? {
    let mapped = unsafe mmap(
      nil, bytes, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS | more, -1, 0)
    return unsafe mapped == MAP_FAILED ? nil : mapped
  }

  init(keeping owner: any Sendable, _ memory: UnsafeMutableRawPointer) {
    unsafe start = memory
    unsafe base = memory.assumingMemoryBound(to: Float.self)
    origin = .kept(by: owner)
  }

  deinit {
    switch origin {
    case .allocated: unsafe start.deallocate()
    case .mapped(let bytes): _ = unsafe munmap(start, bytes)
    case .kept: break
    }
  }
}
