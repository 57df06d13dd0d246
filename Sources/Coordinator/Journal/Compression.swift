import CZlib

/// Compresses or decompresses one zlib stream, batch by batch. A batch depends only on earlier
/// ones, and may refer to them, so small batches compress well too.
@safe
public final class Compression {
  public enum Direction { case compress, expand }

  /// The maximum decompressed size; a larger batch is corrupt.
  private static let bytesMax = 1 << 30
  /// Higher levels are slower and do not shrink heartbeats further.
  private static let level: CInt = 4

  private let direction: Direction
  /// Heap-allocated, because zlib stores its address.
  private let stream = UnsafeMutablePointer<z_stream>.allocate(capacity: 1)
  private var buffer = [UInt8](repeating: 0, count: 1 << 16)

  public init(_ direction: Direction) {
    self.direction = direction
    unsafe stream.initialize(to: z_stream())
    let size = unsafe CInt(MemoryLayout<z_stream>.size)
    // If this fails with an out-of-memory error, `next` fails too.
    switch direction {
    case .compress: unsafe deflateInit_(stream, Self.level, ZLIB_VERSION, size)
    case .expand: unsafe inflateInit_(stream, ZLIB_VERSION, size)
    }
  }

  deinit {
    _ = unsafe direction == .compress ? deflateEnd(stream) : inflateEnd(stream)
    unsafe stream.deallocate()
  }

  /// Compresses or decompresses the next batch.
  public func next(_ batch: consuming [UInt8]) throws -> [UInt8] {
    var result: [UInt8] = []
    try unsafe batch.withUnsafeMutableBufferPointer { input in
      unsafe stream.pointee.next_in = input.baseAddress
      unsafe stream.pointee.avail_in = uInt(input.count)
      repeat {
        let status = unsafe buffer.withUnsafeMutableBufferPointer { output in
          unsafe stream.pointee.next_out = output.baseAddress
          unsafe stream.pointee.avail_out = uInt(output.count)
          return unsafe direction == .compress
            ? deflate(stream, Z_SYNC_FLUSH) : inflate(stream, Z_SYNC_FLUSH)
        }
        // The second status means that there was nothing left to process.
        guard status == Z_OK || status == Z_BUF_ERROR, result.count < Self.bytesMax else {
          throw JournalError.malformed("zlib returned \(status) after \(result.count) bytes")
        }
        result += unsafe buffer.dropLast(Int(stream.pointee.avail_out))
      } while unsafe stream.pointee.avail_out == 0
    }
    return result
  }
}
