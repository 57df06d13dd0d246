/// The setting `trainable`: which parts of a model are trained. All others are frozen.
///
/// If the language model has LoRA adapters, those are trained in the place of its weights.
public enum Trainable: Int, Hashable, Codable, Sendable, CaseIterable {
  case projector, projectorAndLanguage, all, visionAndProjector

  public var includesVision: Bool { self == .visionAndProjector || self == .all }
  public var includesLanguage: Bool { self == .projectorAndLanguage || self == .all }
}
