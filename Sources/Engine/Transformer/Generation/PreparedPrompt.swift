import Formats
import Kernels

/// A prompt, with the pixels or the embeddings of its pictures.
struct PreparedPrompt {
  /// A token, or a picture's rows.
  enum Part {
    case token(Int32)
    case picture(Picture)
  }

  struct Picture {
    var key: String?
    var layout: PictureLayout
    var source: Source
    var rows: Int { layout.rows }
  }

  enum Source {
    case pixels(PixelValues, PictureGrid)
    /// (levels, rows, columns), embeddings for the language model.
    case projected(FloatBuffer)
  }

  private(set) var parts: [Part] = []
  /// Identifies each row: prompts that begin with the same keys begin with the same rows.
  private(set) var keys: [Int] = []
  private(set) var positions = RowPositions()

  var rows: Int { keys.count }

  mutating func append(_ token: Int32) {
    parts.append(.token(token))
    keys.append(Int(token))
    positions.appendToken()
  }

  /// - Parameter number: different for every picture.
  mutating func append(_ picture: Picture, number: Int) {
    parts.append(.picture(picture))
    positions.append(picture.layout)
    // Negative, unlike tokens; a picture has fewer than 2²⁴ rows.
    for row in 0..<picture.rows { keys.append(-1 - (number << 24 | row)) }
  }

  /// Replaces a picture's pixels by its embeddings.
  mutating func replace(part place: Int, with picture: Picture) { parts[place] = .picture(picture) }

  /// Frees the parts; the keys stay.
  mutating func removeParts() { parts.removeAll() }
}

extension PreparedPrompt.Part {
  var rows: Int {
    switch self {
    case .token: 1
    case .picture(let picture): picture.rows
    }
  }
}

/// Numbers pictures; equal keys get equal numbers.
struct PictureNumbers {
  /// When this many are known, all are forgotten: safe, because numbers are never reused.
  private static let keysMax = 4_096

  private var numbers: [String: Int] = [:]
  private var next = 0

  /// - Parameter key: nil: a picture that equals no other.
  mutating func number(of key: String?) -> Int {
    if let key, let known = numbers[key] { return known }
    next += 1
    guard let key else { return next }
    if numbers.count == Self.keysMax { numbers.removeAll(keepingCapacity: true) }
    numbers[key] = next
    return next
  }
}
