public import ComdMessages
import ComdPlatform
import ComdTaskRules
import Foundation

/// `models.student.encoder` in `cluster.yaml`: the student is a vision encoder with heads.
public struct ClassifierSettings: Hashable, Sendable, CustomStringConvertible {
  /// An encoder to try, written as `MODEL`, `MODEL:PIXELS` or `MODEL:PIXELS:LAYERS`.
  public struct Encoder: Hashable, Sendable, CustomStringConvertible {
    /// A Hub ID, or the absolute path of a folder.
    public var model: String
    /// The side of its input; nil for its own, but at most 224.
    public var pixels: Int?
    /// Nil tries a third, two thirds and all of its layers, and allows early exits.
    public var layers: Int?
    /// Set when the models are resolved: the folder with its config, and the commit of a Hub model,
    /// whose weights are downloaded only if it is tried.
    public var folder: String?
    public var hubName: HubName?

    /// - Parameter base: the folder to which a path is relative; nil for the working directory.
    public init(_ text: String, from base: String? = nil) {
      func resolved(_ path: String) -> String {
        base.map { absolutePath(path, from: $0) } ?? absolutePath(path)
      }
      func exists(_ path: String) -> Bool { FileManager.default.fileExists(atPath: resolved(path)) }
      model = text
      let pattern = /(?<model>.+?):(?<pixels>[0-9]{1,5})(?::(?<layers>[0-9]{1,5}))?/
      if !exists(text), let parts = text.wholeMatch(of: pattern) {
        model = String(parts.model)
        pixels = Int(parts.pixels)
        layers = parts.layers.flatMap { Int($0) }
      }
      hubName = HubName(model, exists: exists)
      model = hubName?.description ?? resolved(model)
    }

    public var description: String {
      ([model] + [pixels, layers].compactMap { $0?.description }).joined(separator: ":")
    }
  }

  /// The value of `encoder`, and of `--student`, that asks for `defaultEncoders`.
  public static let automatic = "auto"

  /// The cheapest first. The small encoder suffices for easy tasks, and SigLIP 2 is far more
  /// accurate on hard ones. The sizes between them rarely win.
  public static let defaultEncoders = [
    "facebook/dinov2-small:126", "google/siglip2-base-patch16-224:224",
  ].map { Encoder($0) }

  public var encoders: [Encoder]

  public init(_ encoders: [Encoder] = defaultEncoders) { self.encoders = encoders }

  /// Whether the encoders are the default ones, at any resolution.
  public var isAutomatic: Bool {
    Set(encoders.map(\.model)) == Set(Self.defaultEncoders.map(\.model))
  }

  public var description: String { encoders.map(\.description).joined(separator: ", ") }
}

extension RunSettings {
  /// Why the run's student cannot be a classifier; nil if it can.
  var classifierConflict: SettingsMessage? {
    guard let task else {
      return "a classifier learns one task, and needs \(key: "task.prompt")"
    }
    guard task.definition.heads != nil else {
      return """
        a classifier needs choices, or a schema whose fields are enums, booleans, sets of enums, \
        or ranges of up to 32 integers: name a vision-language model
        """
    }
    func conflict(with other: String) -> SettingsMessage {
      "a classifier cannot be combined with \(other): name a vision-language model"
    }
    if engine != nil { return conflict(with: "engine") }
    if !evaluate.isEmpty { return conflict(with: "evaluate") }
    if hasPretraining { return conflict(with: "pretraining data") }
    return nil
  }
}
