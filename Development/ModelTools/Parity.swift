public import ComdBasics
import ComdFormats
public import ComdKernels
public import ComdTransformer

/// The number of image tokens matches neither that of images nor that of patches.
public struct ImageTokenMismatch: Error, Hashable, CustomStringConvertible {
  let found, images, patches: Int

  public init(found: Int, images: Int, patches: Int) {
    self.found = found
    self.images = images
    self.patches = patches
  }

  public var description: String {
    """
    found \(found) image tokens for \(images) images; expected one per image, or one for each of \
    their \(patches) patches
    """
  }
}

/// For comparisons with other implementations: logits, and gradients by name.
extension Model {
  /// Makes a training sample from token ids. The image token appears once for each image, or once
  /// for each position that an image takes.
  ///
  /// - Parameters:
  ///   - mask: for each token, whether the loss counts it; nil: counts all but image tokens.
  ///   - images: in order of appearance.
  /// - Throws: `InputError`, `ImageTokenMismatch`, and errors from loading an image.
  public func trainingInput(
    tokens: [Int32], mask: [Bool]? = nil, images: [ModelImage] = []
  ) throws -> TrainingInput {
    precondition(mask.map { $0.count == tokens.count } ?? true, "a mask of \(tokens.count)")
    let mask = mask ?? Array(repeating: true, count: tokens.count)
    let found = tokens.filter { $0 == imageToken }.count
    guard !images.isEmpty || found > 0 else {
      return TrainingInput(
        prefix: zip(tokens, mask).map { TrainingSegment(.token($0), trained: $1) })
    }
    guard vlm != nil else { throw InputError.cannotSee }
    let markers = try images.map { try markerMask(of: $0.load()) }
    let patches = markers.joined().count { !$0 }
    guard found == images.count || found == patches else {
      throw ImageTokenMismatch(found: found, images: images.count, patches: patches)
    }
    var segments: [TrainingSegment] = []
    var image = 0
    var skipped = 0
    for (token, trained) in zip(tokens, mask) {
      if skipped > 0 {
        skipped -= 1
      } else if token != imageToken || image == images.count {
        segments.append(TrainingSegment(.token(token), trained: trained))
      } else {
        if found == patches {
          // The special tokens around an image count among its tokens.
          let before = markers[image].prefix { $0 }.count
          segments.removeLast(min(before, segments.count))
          skipped = markers[image].count - before - 1
        }
        segments.append(TrainingSegment(.image(image), trained: false))
        image += 1
      }
    }
    return TrainingInput(images: images, prefix: segments)
  }

  /// For each position that an image takes, whether it holds one of `ImageMarkers`.
  private func markerMask(of pixels: PixelValues) throws -> [Bool] {
    var mask: [Bool] = []
    for run in try arrange(pixels).layout.runs {
      let isToken = if case .token = run { true } else { false }
      mask += repeatElement(isToken, count: run.rows)
    }
    return mask
  }

  /// The logits of every position.
  /// - Returns: (T, vocabulary), where T includes every feature of an image.
  public func logits(of sample: TrainingInput, on compute: Compute) throws -> FloatBuffer {
    try Trainer(model: self, trained: .projector, compute: compute).logits(of: sample)
  }

  /// A tensor's gradient under its name in Hugging Face's files.
  public struct NamedGradient: Sendable {
    public var name: String
    public var shape: [Int]
    public var values: FloatBuffer
  }

  /// The mean loss of the counted tokens and its gradient for every trained tensor.
  public func gradients(
    of samples: [TrainingInput], trained: Trainable, on compute: Compute
  ) throws -> (loss: Double, tokens: Int, gradients: [NamedGradient]) {
    let trainer = Trainer(model: self, trained: trained, compute: compute)
    let gradient = FloatBuffer(zeros: trainer.trainedRange.count)
    let sum = try trainer.gradient(of: samples, into: gradient)
    if sum.tokens > 0 { scale(gradient, by: 1 / Float(sum.tokens), on: compute) }
    let start = trainer.trainedRange.lowerBound
    let named = layout.parameters.filter { layout.isTrained($0.part, under: trained) }.map {
      parameter in
      let range = parameter.range.lowerBound - start..<parameter.range.upperBound - start
      return NamedGradient(name: parameter.name, shape: parameter.shape, values: gradient[range])
    }
    return (sum.mean, sum.tokens, named)
  }
}
