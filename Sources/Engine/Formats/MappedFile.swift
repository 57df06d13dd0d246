import Glibc

/// The bytes of a file, mapped read-only, or bytes in memory with the name of a file.
///
/// Every view is checked against the length at opening. Files are written under another name and
/// renamed, never changed in place. If another program shortens a mapped file, the next access ends
/// this process (SIGBUS).
///
/// Safe to use: the pointer is private, and every view of it is checked against `count`.
@safe final class MappedFile: Sendable {
  let path: String
  let count: Int
  /// False for bytes in memory.
  private let isMapped: Bool
  // Written once in `init`, only read until `deinit`: safe to share between threads.
  private nonisolated(unsafe) let base: UnsafeMutableRawPointer?

  init(path: String) throws(FormatError) {
    // Without O_NONBLOCK, opening a pipe would block until another process writes to it.
    let descriptor = unsafe open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK)
    guard descriptor >= 0 else { throw unreadable(path) }
    defer { close(descriptor) }
    var status = stat()
    guard unsafe fstat(descriptor, &status) == 0 else { throw unreadable(path) }
    guard status.st_mode & S_IFMT == S_IFREG else {
      throw FormatError(
        file: path, subject: "file", problem: .unreadable("not a regular file"),
        expected: "a regular file", remedy: "pass the path of a file")
    }
    self.path = path
    count = Int(status.st_size)
    isMapped = true
    if count == 0 {
      unsafe base = nil
      return
    }
    let address = unsafe mmap(nil, count, PROT_READ, MAP_PRIVATE, descriptor, 0)
    guard let address = unsafe address, unsafe address != MAP_FAILED else {
      throw unreadable(path)
    }
    unsafe base = address
    try checkNoPointer()
  }

  /// Git LFS leaves a few lines of text in place of a file that it has not fetched.
  private func checkNoPointer() throws(FormatError) {
    guard count < 1024, bytes(0..<count).starts(with: "version https://git-lfs".utf8) else {
      return
    }
    throw FormatError(
      file: path, subject: "file",
      problem: .unsupported(found: "a Git LFS pointer of \(count) bytes"),
      expected: "the file itself", remedy: "fetch it with `git lfs pull`, or download it again")
  }

  /// A copy of bytes in memory; errors show `name` as the file.
  init(bytes: [UInt8], name: String) {
    path = name
    count = bytes.count
    isMapped = false
    if bytes.isEmpty {
      unsafe base = nil
      return
    }
    let copy = UnsafeMutableRawPointer.allocate(byteCount: bytes.count, alignment: 64)
    unsafe copy.copyMemory(from: bytes, byteCount: bytes.count)
    unsafe base = copy
  }

  deinit {
    guard let base = unsafe base else { return }
    if isMapped { unsafe munmap(base, count) } else { unsafe base.deallocate() }
  }

  /// Passes a view of `range` to `body`.
  /// - Precondition: `range` lies within `0..<count`; callers check offsets from files first.
  func withBytes<R, E: Error>(
    _ range: Range<Int>, _ body: (Span<UInt8>) throws(E) -> R
  ) throws(E) -> R {
    precondition(range.lowerBound >= 0 && range.upperBound <= count, "range out of bounds")
    let bytes = unsafe UnsafeRawBufferPointer(
      start: base.map { unsafe UnsafeRawPointer($0) + range.lowerBound }, count: range.count)
    return try unsafe bytes.withMemoryRebound(to: UInt8.self) { memory throws(E) in
      try body(unsafe memory.span)
    }
  }
}

extension MappedFile {
  /// A copy of `range`, which is as for `withBytes`.
  func bytes(_ range: Range<Int>) -> [UInt8] {
    withBytes(range) { bytes in bytes.indices.map { bytes[$0] } }
  }

  /// The little-endian number in `range`, which is as for `withBytes`.
  func number(_ range: Range<Int>) -> UInt64 {
    withBytes(range) { bytes in bytes.indices.reversed().reduce(0) { $0 << 8 | UInt64(bytes[$1]) } }
  }

  /// Removes the whole pages of `range` from memory; reading them again loads them from the file.
  /// - Precondition: as for `withBytes`.
  func release(_ range: Range<Int>) {
    precondition(range.lowerBound >= 0 && range.upperBound <= count, "range out of bounds")
    guard isMapped, let base = unsafe base else { return }
    let page = sysconf(Int32(_SC_PAGESIZE))
    let first = (range.lowerBound + page - 1) / page * page
    let end = range.upperBound / page * page
    // This is only a hint to the kernel: if it fails, the pages stay, and nothing else changes.
    if first < end { _ = unsafe madvise(base + first, end - first, MADV_DONTNEED) }
  }
}

/// An error with the operating system's message about the call that just failed.
func unreadable(_ path: String) -> FormatError {
  FormatError(
    file: path, subject: "file", problem: .unreadable(unsafe String(cString: strerror(errno))),
    expected: "a readable file", remedy: "check the path and its permissions")
}
