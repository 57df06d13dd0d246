import CComdProtocol

// Access to protobuf-c messages through their descriptors. No other file in this module holds a
// pointer. Using a field that `proto/` does not declare, or declares with another type, is a bug
// and traps; the tests send every field.

/// A message in its C form. It is valid while `CMessageType.pack` or `unpack` runs.
@safe struct CMessage {
  fileprivate let base: UnsafeMutablePointer<ProtobufCMessage>
  fileprivate let arena: Arena

  /// Like `StepVote`.
  var name: String { unsafe String(cString: base.pointee.descriptor.pointee.short_name) }

  /// The field with this name in `proto/`.
  subscript(field: StaticString) -> CField {
    let text = unsafe UnsafeRawPointer(field.utf8Start).assumingMemoryBound(to: CChar.self)
    guard
      let found = unsafe protobuf_c_message_descriptor_get_field_by_name(
        base.pointee.descriptor, text)
    else { preconditionFailure("\(name) has no field \(field)") }
    return unsafe CField(
      message: self, descriptor: found, isList: found.pointee.label == PROTOBUF_C_LABEL_REPEATED,
      address: UnsafeMutableRawPointer(base) + Int(found.pointee.offset))
  }
}

/// A field of a message, or an element of a repeated field.
@safe struct CField {
  fileprivate let message: CMessage
  fileprivate let descriptor: UnsafePointer<ProtobufCFieldDescriptor>
  fileprivate let isList: Bool
  fileprivate let address: UnsafeMutableRawPointer

  /// Like `StepVote.tokens`.
  var name: String { message.name + "." + (unsafe String(cString: descriptor.pointee.name)) }
  var isMessage: Bool { type == PROTOBUF_C_TYPE_MESSAGE }
  private var isBytes: Bool { type == PROTOBUF_C_TYPE_BYTES }
  private var type: ProtobufCType { unsafe descriptor.pointee.type }

  /// The bytes that one value takes in memory.
  private var stride: Int {
    switch type {
    case PROTOBUF_C_TYPE_UINT32, PROTOBUF_C_TYPE_INT32, PROTOBUF_C_TYPE_BOOL, PROTOBUF_C_TYPE_ENUM,
      PROTOBUF_C_TYPE_FLOAT:
      4
    case PROTOBUF_C_TYPE_UINT64, PROTOBUF_C_TYPE_FIXED64, PROTOBUF_C_TYPE_DOUBLE: 8
    case PROTOBUF_C_TYPE_MESSAGE: unsafe MemoryLayout<UnsafeRawPointer>.stride
    case PROTOBUF_C_TYPE_BYTES: unsafe MemoryLayout<ProtobufCBinaryData>.stride
    default: preconditionFailure("\(name) has a type that is not supported")
    }
  }

  private func place<Value>(of _: Value.Type, if fits: Bool) -> UnsafeMutablePointer<Value> {
    precondition(fits && !isList, "\(name) has another type")
    return unsafe address.assumingMemoryBound(to: Value.self)
  }

  /// The count of a repeated field; of a `oneof`, the number of the field that is set.
  private var quantifier: UnsafeMutableRawPointer {
    let offset = unsafe Int(descriptor.pointee.quantifier_offset)
    precondition(offset > 0, "\(name) is neither repeated nor in a oneof")
    return unsafe UnsafeMutableRawPointer(message.base) + offset
  }

  /// Whether it is the field of its `oneof` that is set. The others must not be read.
  var isChosen: Bool { unsafe quantifier.load(as: UInt32.self) == descriptor.pointee.id }
  func choose() { unsafe quantifier.storeBytes(of: descriptor.pointee.id, as: UInt32.self) }

  /// The bits of a number. A value that is too large for its field saturates.
  var bits: UInt64 {
    get {
      if stride == 4 { return unsafe UInt64(place(of: UInt32.self, if: true).pointee) }
      return unsafe place(of: UInt64.self, if: !isBytes && !isMessage).pointee
    }
    nonmutating set {
      if stride == 4 {
        unsafe place(of: UInt32.self, if: true).pointee = UInt32(clamping: newValue)
      } else {
        unsafe place(of: UInt64.self, if: !isBytes && !isMessage).pointee = newValue
      }
    }
  }

  var bytes: [UInt8] {
    get {
      let data = unsafe place(of: ProtobufCBinaryData.self, if: isBytes).pointee
      return unsafe Array(UnsafeBufferPointer(start: data.data, count: data.len))
    }
    nonmutating set {
      let copy = unsafe message.arena.take(newValue.count).initializeMemory(
        as: UInt8.self, from: newValue, count: newValue.count)
      unsafe place(of: ProtobufCBinaryData.self, if: isBytes).pointee = ProtobufCBinaryData(
        len: newValue.count, data: copy)
    }
  }

  /// The message in this field; nil if it is absent.
  var child: CMessage? {
    unsafe place(of: UnsafeMutablePointer<ProtobufCMessage>?.self, if: isMessage).pointee.map {
      unsafe CMessage(base: $0, arena: message.arena)
    }
  }

  /// Puts a message with default values into this field.
  func makeChild() -> CMessage {
    let place = unsafe place(of: UnsafeMutablePointer<ProtobufCMessage>?.self, if: isMessage)
    let child = unsafe message.arena.make(
      descriptor.pointee.descriptor.assumingMemoryBound(to: ProtobufCMessageDescriptor.self))
    unsafe place.pointee = child.base
    return child
  }

  /// The number of elements of a repeated field. After it is set, each has to be written.
  var count: Int {
    get {
      precondition(isList, "\(name) is not repeated")
      return unsafe quantifier.load(as: Int.self)
    }
    nonmutating set {
      precondition(count == 0, "\(name) is written once")
      unsafe quantifier.storeBytes(of: newValue, as: Int.self)
      unsafe address.storeBytes(
        of: message.arena.take(newValue * stride), as: UnsafeMutableRawPointer.self)
    }
  }

  subscript(index: Int) -> CField {
    precondition(index < count, "\(name) has no element \(index)")
    return unsafe CField(
      message: message, descriptor: descriptor, isList: false,
      address: address.load(as: UnsafeMutableRawPointer.self) + index * stride)
  }
}

/// A top-level message type, which is sent or stored on its own.
@safe struct CMessageType: Sendable {
  static let workerMessage = unsafe Self(comd__worker_message__descriptor)
  static let coordinatorMessage = unsafe Self(comd__coordinator_message__descriptor)
  static let bulkRequest = unsafe Self(comd__bulk_request__descriptor)
  static let bulkReply = unsafe Self(comd__bulk_reply__descriptor)
  static let peerMessage = unsafe Self(comd__peer_message__descriptor)
  static let assignment = unsafe Self(comd__assignment__descriptor)
  static let jobReport = unsafe Self(comd__job_report__descriptor)
  static let workCost = unsafe Self(comd__work_cost__descriptor)
  static let generationResult = unsafe Self(comd__generation_result__descriptor)
  static let trainingArguments = unsafe Self(comd__training_recipe__descriptor)
  static let summaryEvent = unsafe Self(comd__summary_event__descriptor)
  static let onnxModel = unsafe Self(comd__onnx_model__descriptor)

  /// Never changed, and never freed.
  private nonisolated(unsafe) let descriptor: UnsafeMutablePointer<ProtobufCMessageDescriptor>

  private init(_ generated: ProtobufCMessageDescriptor) {
    unsafe descriptor = .allocate(capacity: 1)
    unsafe descriptor.initialize(to: generated)
  }

  var name: String { unsafe String(cString: descriptor.pointee.short_name) }

  /// Encodes the message that `write` fills.
  func pack(_ write: (CMessage) -> Void) -> [UInt8] {
    let message = unsafe Arena().make(descriptor)
    defer { withExtendedLifetime(message) {} }
    write(message)
    let size = unsafe protobuf_c_message_get_packed_size(message.base)
    return unsafe [UInt8](unsafeUninitializedCapacity: size) { buffer, count in
      count = unsafe protobuf_c_message_pack(message.base, buffer.baseAddress)
    }
  }

  /// Passes the message in `bytes` to `read`. Unpacking may use up to `unpackedBytesMax` of memory.
  func unpack<Value>(
    _ bytes: [UInt8], _ read: (CMessage) throws -> Value
  ) throws(ProtocolError) -> Value {
    guard !bytes.isEmpty else { throw .empty(message: name) }
    guard bytes.count <= WireLimits.messageBytesMax else {
      throw .tooLong(message: name, bytes: bytes.count, limit: WireLimits.messageBytesMax)
    }
    let arena = Arena()
    defer { withExtendedLifetime(arena) {} }
    var allocator = unsafe ProtobufCAllocator(
      alloc: { context, size in
        guard let context = unsafe context else { return nil }
        let arena = unsafe Unmanaged<Arena>.fromOpaque(context).takeUnretainedValue()
        guard size >= 0, size <= WireLimits.unpackedBytesMax - arena.bytes else { return nil }
        return unsafe arena.take(size)
      }, free: { _, _ in }, allocator_data: Unmanaged.passUnretained(arena).toOpaque())
    guard let base = unsafe protobuf_c_message_unpack(descriptor, &allocator, bytes.count, bytes)
    else { throw .malformed(message: name) }
    do {
      return try read(unsafe CMessage(base: base, arena: arena))
    } catch {
      throw error as? ProtocolError ?? .malformed(message: name)
    }
  }
}

/// Memory for one message in its C form; all of it is freed with the arena.
@safe private final class Arena {
  /// Total size of all blocks.
  private(set) var bytes = 0
  private var blocks: [UnsafeMutableRawPointer] = unsafe []
  /// Free bytes at the beginning of the last block.
  private var freeBytes = 0
  private static let blockBytes = 16_384

  deinit { unsafe blocks.forEach { unsafe $0.deallocate() } }

  func take(_ count: Int) -> UnsafeMutableRawPointer {
    let size = (max(count, 1) + 15) & ~15
    if freeBytes < size {
      freeBytes = max(size, Self.blockBytes)
      bytes += freeBytes
      unsafe blocks.append(.allocate(byteCount: freeBytes, alignment: 16))
    }
    freeBytes -= size
    return unsafe blocks[blocks.count - 1] + freeBytes
  }

  /// A message with default values. Each begins with a `ProtobufCMessage`.
  func make(_ descriptor: UnsafePointer<ProtobufCMessageDescriptor>) -> CMessage {
    let memory = unsafe take(descriptor.pointee.sizeof_message)
    unsafe protobuf_c_message_init(descriptor, memory)
    return unsafe CMessage(base: memory.assumingMemoryBound(to: ProtobufCMessage.self), arena: self)
  }
}
