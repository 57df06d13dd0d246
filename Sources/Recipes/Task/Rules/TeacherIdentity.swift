public import ComdMessages

/// The teacher against which a student was validated.
public struct TeacherIdentity: Hashable, Codable, Sendable {
  /// What messages call the teacher: the model's name at its endpoint, its Hub ID, or the name of
  /// its folder.
  public var name: String
  /// The digest of a local model's files, or of an endpoint's model name, extra fields and
  /// resolution.
  public var digest: Digest

  public init(name: String, digest: Digest) {
    self.name = name
    self.digest = digest
  }
}
