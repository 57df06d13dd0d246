/// Why an image is not used.
public enum ImageExclusion: Hashable, Sendable {
  /// It has the same bytes as this image.
  case copy(of: String)
  /// It is in one group with this validation image.
  case nearDuplicate(of: String)
  /// It is in a folder of the validation set.
  case validationFolder
}
