import ComdFormats
import ComdKernels

/// An image of an input, with its pixels or with what was computed from them.
struct PreparedImage {
  enum Source {
    case pixels(PixelValues, ImageGrid)
    /// In training, the tower's features; in generation, the language model's embeddings.
    case computed(FloatBuffer)
  }

  var key: String?
  var layout: ImageLayout
  var source: Source
}

/// Caches image features by key, up to a memory limit; evicts the least recently used first.
struct FeatureCache {
  private struct Entry {
    var features: FloatBuffer
    var layout: ImageLayout
    var usedAt: UInt64
  }

  private let bytesMax: Int
  private let countMax: Int
  private(set) var bytes = 0
  private var uses: UInt64 = 0
  private var entries: [String: Entry] = [:]

  /// - Parameter countMax: bounds the overhead per entry, which dominates for tiny features.
  init(bytesMax: Int, countMax: Int = .max) {
    self.bytesMax = bytesMax
    self.countMax = countMax
  }

  mutating func features(of key: String) -> (features: FloatBuffer, layout: ImageLayout)? {
    guard var entry = entries[key] else { return nil }
    uses += 1
    entry.usedAt = uses
    entries[key] = entry
    return (entry.features, entry.layout)
  }

  /// Loads an image, unless its features are cached.
  /// - Throws: `InputError`, and errors from loading the image.
  mutating func prepare(_ image: ModelImage, for model: Model) throws -> PreparedImage {
    if let key = image.key, let kept = features(of: key) {
      return PreparedImage(key: key, layout: kept.layout, source: .computed(kept.features))
    }
    let pixels = try image.load()
    let (grid, layout) = try model.arrange(pixels)
    return PreparedImage(key: image.key, layout: layout, source: .pixels(pixels, grid))
  }

  /// Caches a copy, unless it alone exceeds the limit.
  mutating func keep(_ features: FloatBuffer, _ layout: ImageLayout, of key: String) {
    let size = 4 * features.count
    guard size <= bytesMax, entries[key] == nil else { return }
    while bytes + size > bytesMax || entries.count == countMax { removeOldest() }
    let own = FloatBuffer(zeros: features.count)
    own.copy(from: features)
    uses += 1
    entries[key] = Entry(features: own, layout: layout, usedAt: uses)
    bytes += size
  }

  private mutating func removeOldest() {
    guard let oldest = entries.min(by: { $0.value.usedAt < $1.value.usedAt }) else { return }
    bytes -= 4 * oldest.value.features.count
    entries[oldest.key] = nil
  }
}
