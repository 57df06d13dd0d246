import CComdZeroMQ

/// One part of a message: immutable bytes.
///
/// Large received frames and the payloads that a mesh sends are stored outside Swift's arrays, so
/// that the socket need not copy them.
public struct Frame: Sendable {
  private enum Storage {
    case array([UInt8])
    case memory(FrameMemory)
  }
  private let storage: Storage

  public init(_ bytes: [UInt8]) { storage = .array(bytes) }

  init(taking message: UnsafeMutablePointer<zmq_msg_t>) {
    storage = .memory(unsafe FrameMemory(taking: message))
  }

  /// A frame over existing memory, which the payload's owner keeps valid.
  init(_ payload: Payload) { storage = .memory(FrameMemory(payload)) }

  /// The frame's bytes; copied only when they are stored in an array.
  package var payload: Payload {
    switch storage {
    case .array(let bytes):
      let memory = FrameMemory(byteCount: bytes.count)
      unsafe memory.write { unsafe $0.copyBytes(from: bytes) }
      return unsafe Payload(keeping: memory, memory.bytes)
    case .memory(let memory): return unsafe Payload(keeping: memory, memory.bytes)
    }
  }

  public var count: Int {
    switch storage {
    case .array(let bytes): bytes.count
    case .memory(let memory): unsafe memory.bytes.count
    }
  }

  /// A copy of the bytes.
  public var bytes: [UInt8] {
    switch storage {
    case .array(let bytes): bytes
    case .memory(let memory): unsafe Array(memory.bytes)
    }
  }

  /// Sets up `message` to carry these bytes; false when memory runs out.
  func prepare(_ message: UnsafeMutablePointer<zmq_msg_t>) -> Bool {
    switch storage {
    case .array(let bytes):
      guard unsafe zmq_msg_init_size(message, bytes.count) == 0 else { return false }
      if let target = unsafe zmq_msg_data(message), !bytes.isEmpty {
        unsafe target.copyMemory(from: bytes, byteCount: bytes.count)
      }
      return true
    case .memory(let memory):
      // libzmq calls the function from its own thread once the bytes are sent.
      let owner = unsafe Unmanaged.passRetained(memory)
      let start = unsafe UnsafeMutableRawPointer(mutating: memory.bytes.baseAddress)
      let result = unsafe zmq_msg_init_data(
        message, start, memory.bytes.count,
        { _, owner in
          guard let owner = unsafe owner else { return }
          unsafe Unmanaged<FrameMemory>.fromOpaque(owner).release()
        }, owner.toOpaque())
      if result != 0 { unsafe owner.release() }
      return result == 0
    }
  }
}

/// Bytes together with the object that keeps them valid. A mesh sends and receives them without a
/// copy.
@safe public struct Payload: Sendable {
  /// The sender must not change them until they are sent; the receiver may write to them.
  nonisolated(unsafe) public let bytes: UnsafeRawBufferPointer
  public let owner: any Sendable

  /// - Parameter owner: keeps `bytes` valid as long as it exists.
  public init(keeping owner: any Sendable, _ bytes: UnsafeRawBufferPointer) {
    self.owner = owner
    unsafe self.bytes = bytes
  }

  public var count: Int { unsafe bytes.count }
}

/// Memory that is written only before it is shared.
@safe final class FrameMemory: Sendable {
  /// Read-only once a frame holds it, so threads may share it.
  nonisolated(unsafe) let bytes: UnsafeRawBufferPointer
  /// The received message that owns `bytes`; nil when they were allocated here.
  private nonisolated(unsafe) let message: UnsafeMutablePointer<zmq_msg_t>?
  /// Owns `bytes` when neither this object nor a message does.
  private let owner: (any Sendable)?

  init(byteCount: Int) {
    // Cache-line alignment; one byte at least, so that there is an address.
    let memory = UnsafeMutableRawBufferPointer.allocate(
      byteCount: max(1, byteCount), alignment: 64)
    unsafe bytes = UnsafeRawBufferPointer(start: memory.baseAddress, count: byteCount)
    unsafe message = nil
    owner = nil
  }

  init(_ payload: Payload) {
    unsafe bytes = payload.bytes
    unsafe message = nil
    owner = payload.owner
  }

  /// Takes over a message; `source` may be closed or used again afterwards.
  init(taking source: UnsafeMutablePointer<zmq_msg_t>) {
    let message = UnsafeMutablePointer<zmq_msg_t>.allocate(capacity: 1)
    _ = unsafe zmq_msg_init(message)
    _ = unsafe zmq_msg_move(message, source)
    unsafe self.message = message
    owner = nil
    unsafe bytes = UnsafeRawBufferPointer(
      start: zmq_msg_data(message), count: zmq_msg_size(message))
  }

  deinit {
    if let message = unsafe message {
      _ = unsafe zmq_msg_close(message)
      unsafe message.deallocate()
    } else if owner == nil {
      unsafe bytes.deallocate()
    }
  }

  /// Fills the memory; allowed only before the frame is shared.
  func write<Result>(_ body: (UnsafeMutableRawBufferPointer) -> Result) -> Result {
    unsafe body(UnsafeMutableRawBufferPointer(mutating: bytes))
  }
}
