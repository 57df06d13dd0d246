/// A prompt, with the pixels or the embeddings of its images.
struct PreparedPrompt {
  /// A token, or an image.
  enum Part {
    case token(Int32)
    case image(PreparedImage)

    var rows: Int { if case .image(let image) = self { image.layout.rows } else { 1 } }
  }

  /// The generator replaces an image's pixels by its embeddings, and frees all after prefill.
  var parts: [Part] = []
  /// One key per position: prompts with the same leading keys have the same prefix.
  private(set) var keys: [Int] = []
  private(set) var positions = RowPositions()

  var rows: Int { keys.count }

  mutating func append(_ token: Int32) {
    parts.append(.token(token))
    keys.append(Int(token))
    positions.appendToken()
  }

  /// - Parameter number: different for every image.
  mutating func append(_ image: PreparedImage, number: Int) {
    parts.append(.image(image))
    positions.append(image.layout)
    // Negative, unlike token ids; an image has fewer than 2²⁴ tokens.
    for row in 0..<image.layout.rows { keys.append(-1 - (number << 24 | row)) }
  }
}

/// Assigns ids to images; equal keys get equal ids.
struct ImageNumbers {
  /// The table is cleared at this size, which is safe because ids are never reused.
  static let keysMax = 4_096

  private var numbers: [String: Int] = [:]
  private var next = 0

  /// - Parameter key: nil: an image that equals no other.
  mutating func number(of key: String?) -> Int {
    if let key, let known = numbers[key] { return known }
    next += 1
    guard let key else { return next }
    if numbers.count == Self.keysMax { numbers.removeAll(keepingCapacity: true) }
    numbers[key] = next
    return next
  }
}
