/// The input is invalid for this model.
public enum InputError: Error, Hashable, Sendable, CustomStringConvertible {
  /// The prompt with its images has more positions than the model or the generator allows.
  case tooLong(positions: Int, limit: Int)
  case empty
  case tokenOutsideVocabulary(Int32, vocabulary: Int)
  /// A segment refers to an image that was not provided.
  case imageMissing(index: Int, given: Int)
  /// An image for a model without a vision tower.
  case cannotSee
  case imageSize(channels: Int, height: Int, width: Int, expected: Int)
  /// A tiled model needs the image's original size and the number of tiles that it implies; other
  /// models need a single tile.
  case imageTiles(found: Int, expected: Int?)
  /// A single request needs more KV cache memory than the generator's limit.
  case overMemory(bytes: Int, limit: Int)
  /// A JSON schema's shortest document has more tokens than the request may write.
  case schemaTooLong(tokens: Int, limit: Int)
  case schemaUnspellable

  public var description: String {
    switch self {
    case .tooLong(let positions, let limit):
      "the input has \(positions) tokens, but the maximum is \(limit); shorten it"
    case .empty: "the input is empty; provide at least one token"
    case .tokenOutsideVocabulary(let token, let vocabulary):
      "token \(token) is out of range for a vocabulary of \(vocabulary); check the tokenizer"
    case .imageMissing(let index, let given):
      "the input refers to image \(index), but \(given) images were provided"
    case .cannotSee:
      "this model has no vision tower; remove the image, or use a vision-language model"
    case .imageSize(let channels, let height, let width, let expected):
      """
      the image is \(channels) × \(height) × \(width), but the vision tower expects 3 × \
      \(expected) × \(expected); use the model's own image processor
      """
    case .imageTiles(let found, let expected):
      """
      the image has the wrong tiles (\(found)), expected \
      \(expected.map { "\($0)" } ?? "those for its size"); use the model's own image processor
      """
    case .overMemory(let bytes, let limit):
      "the request needs \(bytes) bytes of KV cache, but the limit is \(limit); raise it"
    case .schemaTooLong(let tokens, let limit):
      """
      the JSON schema needs at least \(tokens) tokens, but the limit and the context leave \
      \(limit); raise the maximum number of new tokens
      """
    case .schemaUnspellable:
      "the model's vocabulary lacks a character of the JSON schema, or a stop token"
    }
  }
}
