import JSON

extension TokenizerReader {
  private static let stagesMax = 16
  private static let patternBytesMax = 256
  /// The factor by which stages may lengthen a text; Llama's normalizers reach 12.
  private static let growthMax = 64

  /// Bounds the work per byte of text: each `Replace` or `Prepend` multiplies the length of the
  /// text that the next stage reads.
  func checkWork(of stages: [ConfigObject], key: String) throws(FormatError) {
    func bytes(_ value: JSONValue?) -> Int {
      if case .string(let text) = value { text.utf8.count } else { 0 }
    }
    var growth = 1
    for (index, stage) in stages.enumerated() {
      growth *= max(1, bytes(stage.value("content")), 1 + bytes(stage.value("prepend")))
      guard index < Self.stagesMax, growth <= Self.growthMax,
        bytes(stage.value("pattern")?["String"]) <= Self.patternBytesMax
      else {
        throw failure(
          key, .unsupported(found: "stages that take too much work"),
          "at most \(Self.stagesMax) stages, which lengthen a text at most \(Self.growthMax) times")
      }
    }
  }
}
