import ComdKernels

/// The text embeddings of a task's classes, which score an image without any training example.
///
/// - Source: zero-shot classification, Radford et al. 2021, section 3.1.
public struct ClassNames: Sendable {
  /// The range of an image's features that is its embedding in the same space.
  let columns: Range<Int>
  private let embeddings: [[Float]]

  /// - Parameter embeddings: (classes of all heads, `columns`), of any length.
  public init(embeddings: [[Float]], columns: Range<Int>) {
    precondition(embeddings.allSatisfy { $0.count == columns.count }, "equal sizes expected")
    self.embeddings = embeddings
    self.columns = columns
  }

  /// For each head, the class whose name is most similar to an image with these features.
  ///
  /// - Parameter sizes: the number of classes of each head.
  public func nearestClasses(to features: [Float], sizes: [Int]) -> [Int] {
    var scores = embeddings.map { embedding -> Double in
      let product = zip(embedding, features[columns]).reduce(Float(0)) { $0 + $1.0 * $1.1 }
      return Double(product / max(1e-9, length(of: embedding[...])))
    }[...]
    return sizes.map { size in
      defer { scores.removeFirst(size) }
      return argmax(Array(scores.prefix(size)))
    }
  }

  /// The linear layer, (classes, `columns`), whose outputs are about the cosine similarities of an
  /// image to the names. It divides by the mean length of these images' embeddings instead of each
  /// one's own, so that it can be added to linear heads.
  func similarityLayer(for features: [[Float]]) -> Matrix {
    let imageLength = features.reduce(0) { $0 + length(of: $1[columns]) } / Float(features.count)
    let rows = embeddings.map { embedding in
      let divisor = max(1e-9, imageLength * length(of: embedding[...]))
      return embedding.map { $0 / divisor }
    }
    return Matrix(rows, columns: 0..<columns.count)
  }

  /// - Returns: (images, classes of all heads).
  func similarities(to features: [[Float]], on compute: Compute) -> Matrix {
    Matrix(features, columns: columns)
      .times(similarityLayer(for: features), transposing: .right, on: compute)
  }

  private func length(of vector: ArraySlice<Float>) -> Float {
    vector.reduce(0) { $0 + $1 * $1 }.squareRoot()
  }
}

/// How much of a head's score comes from the class names, and how much from ridge regression.
///
/// - Source: blending a linear probe with text embeddings, Huang et al. 2024 (LP++), arXiv
///   2404.02285.
struct NameBlend: Equatable, Sendable {
  static let withoutNames = NameBlend(share: 0)
  /// The blends that cross-validation chooses from.
  static let all = [0, 0.25, 0.5, 0.75, 0.9].map { NameBlend(share: $0) }

  /// From 0 to 1.
  let share: Double

  var ridgeWeight: Double { 1 - share }
  /// The right class leads by about 0.1 in cosine similarity, and by about 1 in ridge regression.
  var similarityWeight: Double { 10 * share }
  /// The log prior, in nats. Where the answers cannot tell two blends apart, the names should
  /// count, because only they know the classes without an example.
  var logPrior: Double { share }
}
