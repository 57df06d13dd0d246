/// The model cannot read this input.
public enum InputError: Error, Hashable, Sendable, CustomStringConvertible {
  /// The prompt with its images has more positions than the model or the generator allows.
  case tooLong(positions: Int, limit: Int)
  case empty
  case tokenOutsideVocabulary(Int32, vocabulary: Int)
  /// A piece names an image that was not given.
  case imageMissing(index: Int, given: Int)
  /// An image for a model without a vision tower.
  case cannotSee
  case imageSize(channels: Int, height: Int, width: Int, expected: Int)
  /// A tiled model needs the image's original size and the number of tiles that it implies; other
  /// models need a single tile.
  case imageTiles(found: Int, expected: Int?)
  /// The number of image tokens matches neither that of images nor that of patches.
  case imageTokens(found: Int, images: Int, patches: Int)
  /// One request alone needs more memory for keys and values than the generator may use.
  case overMemory(bytes: Int, limit: Int)

  public var description: String {
    switch self {
    case .tooLong(let positions, let limit):
      "the input takes \(positions) positions and at most \(limit) are possible; shorten it"
    case .empty: "the input is empty; give at least one token"
    case .tokenOutsideVocabulary(let token, let vocabulary):
      "token \(token) is outside the vocabulary of \(vocabulary); was another tokenizer used?"
    case .imageMissing(let index, let given):
      "picture \(index) is asked for and \(given) are given"
    case .cannotSee:
      "this model has no vision tower; give it no picture, or use a vision-language model"
    case .imageSize(let channels, let height, let width, let expected):
      """
      a picture of \(channels) × \(height) × \(width) does not fit this tower, made for 3 × \
      \(expected) × \(expected); use the model's own image processor
      """
    case .imageTiles(let found, let expected):
      """
      a picture in tiles (\(found)), where \(expected.map { "\($0)" } ?? "those of its size") are \
      expected; process it with the image processor that belongs to the model
      """
    case .imageTokens(let found, let images, let patches):
      """
      \(found) image tokens for \(images) pictures; one a picture, or one for each of their \
      \(patches) patches is expected
      """
    case .overMemory(let bytes, let limit):
      "the request needs \(bytes) bytes for keys and values, the limit is \(limit); raise it"
    }
  }
}
