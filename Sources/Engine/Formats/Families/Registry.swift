/// The supported families, one for each file of this folder. docs/extending.md says how to add one.
let families = [
  Family(decoders: [.llama, .mistral]),
  Family(decoders: [.qwen2, .qwen3]),
  Family(encoders: [.clip], processors: [.clip]),
  Family(encoders: [.siglip], processors: [.siglip]),
  Family(encoders: [.dinov2], processors: [.bit]),
  Family(models: [.llava, .llavaNext], processors: [.llavaNext]),
  Family(models: [.idefics3, .smolvlm], processors: [.idefics3, .smolvlm]),
  Family(decoders: [.gemma3], models: [.gemma3], processors: [.gemma3]),
  Family(models: [.internvl], processors: [.internvl]),
  Family(decoders: [.qwen3VL], models: [.qwen3VL], processors: [.qwen]),
]

/// What a family adds to the types that a model's files may name.
struct Family {
  var decoders: [DecoderArchitecture] = []
  /// Only those that are published on their own, not those that exist only within one VLM.
  var encoders: [VisionFamily] = []
  var models: [VisionLanguageArchitecture] = []
  var processors: [ImageProcessor.Kind] = []
}

/// The description of a part of a model. It holds functions, so it is compared by its name.
public protocol FamilyMember: Hashable, Sendable, CustomStringConvertible {
  /// Unique among the values of its type.
  var name: String { get }
}

extension FamilyMember {
  public static func == (left: Self, right: Self) -> Bool { left.name == right.name }
  public func hash(into hasher: inout Hasher) { hasher.combine(name) }
  public var description: String { name }
}
