import ComdBackends
public import ComdBasics
import ComdBlobStore
package import ComdChat
package import ComdFormats
package import ComdKernels
package import ComdMessages
public import ComdPlatform
import ComdTransformer
import Foundation

/// How a model runs in this process.
public struct InferenceOptions: Hashable, Sendable {
  /// The number of compute threads, from 1 to 256.
  public var threads: Int
  /// Whether each thread is pinned to its own CPU core.
  public var pinsThreads = false
  /// Nil: for a student, the one in which it was validated; for any other model, the fastest that
  /// is about as accurate as f32.
  public var precision: Precision?
  /// Any device but `cpu` runs a vision-language model in the experimental PyTorch engine.
  public var device: Device

  public init(threads: Int = defaultThreads(), precision: Precision? = nil, device: Device = .cpu) {
    self.device = device
    self.threads = threads
    self.precision = precision
  }

  func requireValid() throws {
    guard (1...256).contains(threads) else {
      throw ComdError.invalidInput("--threads takes 1 to 256, \(threads) given")
    }
  }

  package func compute() throws -> Compute {
    try requireValid()
    return try Compute(threads: threads, isPinned: pinsThreads)
  }

  /// - Parameters:
  ///   - validated: the precision in which a student was validated.
  ///   - allows8Bit: whether the default may be an 8-bit precision.
  package func precision(
    of path: String, validated: Precision? = nil, allows8Bit: Bool = true, _ reporter: Reporter
  ) -> Precision {
    guard let precision else {
      if device.usesTorch(forModelAt: path) {
        let isSupported = validated == .f32 || validated == .bf16
        return isSupported ? validated ?? .f32 : device.torchPrecision
      }
      if let validated { return validated }
      let chosen = defaultPrecision(ofModel: path, allows8Bit: allows8Bit)
      if chosen != .f32 {
        reporter.info(
          "using reduced precision (\(chosen.rawValue)) for speed; --precision f32 turns that off")
      }
      return chosen
    }
    if let validated, validated != precision {
      reporter.warning(
        "the student was validated in \(validated.rawValue), so its verdict, its confidence "
          + "and a fallback's threshold may not hold in \(precision.rawValue): omit --precision")
    }
    return precision
  }
}

extension ChatTemplate {
  /// A model's chat template. Reads no weights.
  ///
  /// - Parameters:
  ///   - name: of a built-in template; nil for the model's own.
  ///   - fallback: for a model that has neither its own template nor ChatML's tokens.
  package init(
    named name: String?, _ tokenizer: Tokenizer?, _ config: ModelConfig, of path: String,
    otherwise fallback: ChatTemplate = .vicunaV1
  ) throws {
    if config.classifier != nil {
      throw ComdError.invalidInput("\(path): \(PromptEncoder.Mismatch.classifier)")
    }
    guard let tokenizer else {
      throw ComdError.failed("\(path): there is no tokenizer.json; put it next to the weights")
    }
    if let name, name != Self.ownName {
      guard let template = Self.named(name) else {
        let names = ([Self.ownName] + Self.names).joined(separator: ", ")
        throw ComdError.invalidInput("--chat-template takes one of: \(names); '\(name)' given")
      }
      self = template.bound(to: tokenizer)
    } else {
      self =
        try OwnTemplate(tokenizer, config).chatTemplate(of: path)
        ?? (tokenizer.specialToken("<|im_end|>") == nil ? fallback : .chatML).bound(to: tokenizer)
    }
  }

  /// The template for the PyTorch engine.
  ///
  /// - Throws: `invalidInput` if the user has named a built-in one.
  package static func forTorch(named name: String?) throws -> ChatTemplate {
    if name == nil || name == ownName { return .transformers }
    throw ComdError.invalidInput("--chat-template: the PyTorch engine uses the model's own")
  }

  /// A built-in template, with the tokens that this tokenizer prepends to every text.
  func bound(to tokenizer: Tokenizer) -> ChatTemplate {
    beginning(with: tokenizer.prefixTokens.compactMap(tokenizer.name))
  }
}

extension Digest {
  /// The identity of a model that belongs to no run: the paths, sizes and dates of its files,
  /// because hashing gigabytes would delay every command.
  package init(ofModelAt path: String, on device: Device = .cpu) throws {
    let files = try modelFiles(at: path, on: device).map { file in
      let file = resolved(file)
      let found = try FileManager.default.attributesOfItem(atPath: file)
      let date = (found[.modificationDate] as? Date)?.timeIntervalSince1970
      return "\(file) \(found[.size] ?? "") \(date ?? 0)"
    }
    self.init(hashing: files.joined(separator: "\n").utf8)
  }
}
