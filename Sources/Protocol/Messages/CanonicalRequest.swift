private let header = Array("comd-request-1".utf8)
private let fineTuningHeader = Array("comd-fine-tuning-1".utf8)

extension GenerationRequest {
  /// The canonical encoding of this request; its SHA-256 is the request's content address.
  ///
  /// Fields are length-prefixed and in a fixed order, so different requests have different
  /// encodings. The defaults, f32 and free text, are omitted.
  public var canonicalBytes: [UInt8] {
    var writer = ByteWriter()
    writer.raw(header + model.bytes)
    writer.parts(prompt.parts)
    let reals = [sampling.temperature.bitPattern, sampling.topP.bitPattern]
    for word in reals + [UInt64(sampling.maxTokens), sampling.seed] { writer.bigEndian(word, 8) }
    writer.parts(sampling.stops.map(PromptPart.special))
    switch precision {
    case .f32: break
    case .bf16: writer.byte(1)
    case .int8: writer.byte(2)
    case .w8a8: writer.byte(3)
    case .w16a16: writer.byte(4)
    }
    switch form {
    case .text: break
    case .scores(let lead): writer.field(16, Array(lead.utf8))
    case .preference(let lead): writer.field(18, Array(lead.utf8))
    case .choice(let texts, let lead):
      writer.field(17, Array(lead.utf8))
      writer.parts(texts.map(PromptPart.text))
    case .classification(let texts, let lead):
      writer.field(19, Array(lead.utf8))
      writer.parts(texts.map(PromptPart.text))
    case .json(let schema): writer.field(20, Array(schema.utf8))
    case .features(let count): writer.field(21, Array("\(count)".utf8))
    case .selfTest: writer.field(22, [])
    }
    return writer.bytes
  }

  /// - Throws: `MalformedBytes` if the bytes are not the canonical encoding of a request.
  public init(canonicalBytes bytes: [UInt8]) throws {
    var reader = ByteReader(bytes)
    func list<Value>(_ read: () throws -> Value) throws -> [Value] {
      // A field takes at least 9 bytes.
      try (0..<min(reader.bigEndian(8), UInt64(bytes.count / 9))).map { _ in try read() }
    }
    func texts() throws -> [String] { try list { try reader.field().text } }
    _ = reader.skip(header)
    // The precision f32 has no tag.
    func precision() -> Precision {
      if reader.skip([1]) { return .bf16 }
      if reader.skip([2]) { return .int8 }
      if reader.skip([3]) { return .w8a8 }
      if reader.skip([4]) { return .w16a16 }
      return .f32
    }
    try self.init(
      model: reader.digest(), prompt: Prompt(list { try reader.part() }),
      sampling: Sampling(
        temperature: Double(bitPattern: reader.bigEndian(8)),
        topP: Double(bitPattern: reader.bigEndian(8)),
        maxTokens: Int(clamping: reader.bigEndian(8)), seed: reader.bigEndian(8), stops: texts()),
      precision: precision())
    switch reader.isAtEnd ? nil : try reader.field() {
    case (16, let lead)?: form = .scores(lead: lead)
    case (17, let lead)?: form = .choice(try texts(), lead: lead)
    case (18, let lead)?: form = .preference(lead: lead)
    case (19, let lead)?: form = .classification(try texts(), lead: lead)
    case (20, let schema)?: form = .json(schema: schema)
    case (21, let count)?: form = .features(count: Int(count) ?? 0)
    case (22, _)?: form = .selfTest
    default: break
    }
    guard canonicalBytes == bytes else { throw MalformedBytes("not a canonical request") }
  }
}

extension JobRequest {
  /// The canonical encoding of this request; its SHA-256 is the job's content address.
  public var canonicalBytes: [UInt8] {
    switch self {
    case .generation(let request): return request.canonicalBytes
    case .fineTuning(let request):
      var writer = ByteWriter()
      writer.raw(fineTuningHeader + request.student.bytes + request.samples.bytes)
      writer.text(request.command)
      for count in [request.batch, request.epochs] { writer.count(count) }
      writer.bigEndian(request.learningRate.bitPattern, 8)
      writer.count(request.seed)
      return writer.bytes
    }
  }

  /// - Throws: `MalformedBytes` if the bytes are not the canonical encoding of a request.
  public init(canonicalBytes bytes: [UInt8]) throws {
    var reader = ByteReader(bytes)
    guard reader.skip(fineTuningHeader) else {
      self = .generation(try GenerationRequest(canonicalBytes: bytes))
      return
    }
    self = try .fineTuning(
      ExternalFineTuning(
        student: reader.digest(), samples: reader.digest(), command: reader.text(),
        batch: reader.count(in: .batches), epochs: reader.count(in: .epochs),
        learningRate: Double(bitPattern: reader.bigEndian(8)),
        seed: reader.count(in: ExternalFineTuning.seeds)))
    guard canonicalBytes == bytes else { throw MalformedBytes("not a canonical request") }
  }
}

extension ByteWriter {
  public mutating func part(_ part: PromptPart) {
    switch part {
    case .text(let text): field(0, Array(text.utf8))
    case .special(let name): field(1, Array(name.utf8))
    case .image(let digest): field(2, digest.bytes)
    }
  }

  fileprivate mutating func parts(_ parts: [PromptPart]) {
    bigEndian(UInt64(parts.count), 8)
    for one in parts { part(one) }
  }

  fileprivate mutating func field(_ kind: UInt8, _ payload: [UInt8]) {
    byte(kind)
    bigEndian(UInt64(payload.count), 8)
    raw(payload)
  }
}

extension ByteReader {
  public mutating func part() throws(MalformedBytes) -> PromptPart {
    // Kind 2 is an image, with a 32-byte digest.
    if skip([2, 0, 0, 0, 0, 0, 0, 0, 32]) { return .image(try digest()) }
    switch try field() {
    case (0, let text): return .text(text)
    case (1, let name): return .special(name)
    case (let kind, _): throw MalformedBytes("a prompt part has unknown kind \(kind)")
    }
  }

  fileprivate mutating func field() throws(MalformedBytes) -> (kind: UInt8, text: String) {
    try (byte(), text(bytes: Int(clamping: bigEndian(8))))
  }
}
