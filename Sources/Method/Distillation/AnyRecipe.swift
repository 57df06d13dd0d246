/// Makes a recipe of any type comparable and codable. It is encoded with its type's name.
@propertyWrapper
public struct AnyRecipe: Hashable, Codable, Sendable {
  /// Under this key of its `userInfo`, a decoder has the known types, as `[any Recipe.Type]`.
  public static let typesKey = CodingUserInfoKey(rawValue: "recipes")

  public var wrappedValue: any Recipe

  private enum CodingKeys: String, CodingKey { case name, value }

  public init(wrappedValue: any Recipe) { self.wrappedValue = wrappedValue }

  public init(from decoder: any Decoder) throws {
    let fields = try decoder.container(keyedBy: CodingKeys.self)
    let name = try fields.decode(String.self, forKey: .name)
    let types = Self.typesKey.flatMap { decoder.userInfo[$0] as? [any Recipe.Type] }
    guard let type = types?.first(where: { $0.name == name }) else {
      throw DecodingError.dataCorruptedError(
        forKey: .name, in: fields, debugDescription: "unknown recipe \(name)")
    }
    wrappedValue = try type.init(from: fields.superDecoder(forKey: .value))
  }

  public func encode(to encoder: any Encoder) throws {
    var fields = encoder.container(keyedBy: CodingKeys.self)
    try fields.encode(type(of: wrappedValue).name, forKey: .name)
    try wrappedValue.encode(to: fields.superEncoder(forKey: .value))
  }

  public static func == (a: AnyRecipe, b: AnyRecipe) -> Bool {
    AnyHashable(a.wrappedValue) == AnyHashable(b.wrappedValue)
  }

  public func hash(into hasher: inout Hasher) { hasher.combine(wrappedValue) }
}
