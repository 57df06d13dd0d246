/// A fine-tuning run that a worker delegates to an external trainer, as a single job.
///
/// The job's prompt encodes these values, and its result is the new student's digest in hex.
public struct ExternalFineTuning: Hashable, Sendable {
  /// The student before fine-tuning.
  public var student: Digest
  /// A blob: the encoded `[TrainingSample]` in the template `messages`.
  public var samples: Digest
  /// The `finetune` settings, which the command may refer to by name.
  public var options: [String: String]

  /// The placeholder model digest of such jobs.
  public static let model = Digest(
    words: (0x636f_6d64_2d74_756e, 0x696e_6700_0000_0000, 0, 0))

  public init(student: Digest, samples: Digest, options: [String: String]) {
    (self.student, self.samples, self.options) = (student, samples, options)
  }

  public init?(_ prompt: Prompt) {
    var options: [String: String] = [:]
    for case .text(let text) in prompt.parts {
      guard let equals = text.firstIndex(of: "=") else { return nil }
      options[String(text[..<equals])] = String(text[text.index(after: equals)...])
    }
    guard let student = options.removeValue(forKey: "student").flatMap({ Digest(hex: $0) }),
      let samples = options.removeValue(forKey: "samples").flatMap({ Digest(hex: $0) })
    else { return nil }
    self.init(student: student, samples: samples, options: options)
  }

  public var prompt: Prompt {
    let values = options.merging(["student": student.hex, "samples": samples.hex]) { $1 }
    return Prompt(values.sorted { $0.key < $1.key }.map { .text("\($0.key)=\($0.value)") })
  }
}
