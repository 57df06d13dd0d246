public import ComdFormats

/// An element of a model's input: one token, or one image with all its features.
public enum Segment: Hashable, Sendable {
  case token(Int32)
  /// Index into the input's images.
  case image(Int)
}

/// An image in a model's input.
public struct ModelImage: Sendable {
  /// Identifies the image: features of equal keys are computed once and cached. Nil: not cached.
  public var key: String?
  /// Pixel values (3, H, W), loaded only if the features are not cached.
  public var load: @Sendable () throws -> PixelValues

  public init(key: String? = nil, load: @escaping @Sendable () throws -> PixelValues) {
    self.key = key
    self.load = load
  }

  public init(_ pixels: PixelValues, key: String? = nil) {
    self.init(key: key) { pixels }
  }
}

/// A model's input: the prompt's segments and images.
public struct ModelInput: Sendable {
  public var segments: [Segment]
  public var images: [ModelImage]

  public init(segments: [Segment], images: [ModelImage] = []) {
    self.segments = segments
    self.images = images
  }

  public init(tokens: [Int32]) { self.init(segments: tokens.map { .token($0) }) }
}

/// A segment of a training sample, and whether it counts toward the loss.
public struct TrainingSegment: Hashable, Sendable {
  public var segment: Segment
  /// Whether the token counts toward the loss. Ignored for images, and for the first token of a
  /// sample, which no position predicts.
  public var trained: Bool

  public init(_ segment: Segment, trained: Bool) {
    self.segment = segment
    self.trained = trained
  }
}

/// One training sample: a sequence, or a prefix that several independent branches share.
///
/// A token of a branch attends to the whole prefix and to earlier tokens of its own branch, at the
/// positions it would have if the branch followed the prefix directly. Loss and gradient are those
/// of the sequences `prefix + branch`, with the prefix counted once.
public struct TrainingInput: Sendable {
  public var images: [ModelImage]
  public var prefix: [TrainingSegment]
  public var branches: [[TrainingSegment]]

  public init(
    images: [ModelImage] = [], prefix: [TrainingSegment], branches: [[TrainingSegment]] = []
  ) {
    self.images = images
    self.prefix = prefix
    self.branches = branches
  }
}
