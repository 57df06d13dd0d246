import ClusterFixtures
import ComdBlobStore
import ComdFormats
import ComdMessages
import ComdSettings
import Foundation
import TestSupport

/// The files and settings of a small run, in a temporary folder. Its models are never run.
///
/// Image `n` is `own/n.png`, and instruction `n + 1` is "question n" about it.
final class TinyInputs: Sendable {
  let settings: RunSettings
  private let models: TinyCluster

  var folder: String { models.folder }

  /// Inputs for competitive distillation.
  ///
  /// - Parameters:
  ///   - perImage: how many of the instructions share an image.
  ///   - unusedImages: how many further images the folder has.
  ///   - hasJudge: whether the judge is a model of its own.
  ///   - data: further keys of that section, each followed by a comma.
  ///   - method: the keys of that section.
  ///   - extra: further sections. `benchmark.jsonl` and `captions.json` may be named.
  convenience init(
    instructions: Int, perImage: Int = 1, unusedImages: Int = 0, hasJudge: Bool = false,
    data: String = "",
    method: String = "iterations: 1", extra: String = ""
  ) throws {
    try self.init(
      images: instructions / perImage + unusedImages, student: Self.vlm, hasJudge: hasJudge,
      """
      data: { \(data) instructions: own.json, images: own }
      method: { \(Self.withTestDefaults(method)) }
      \(extra)
      """)
    let records = (0..<instructions).map {
      ["image": "\($0 / perImage).png", "question": "question \($0)"]
    }
    try JSONEncoder().encode(records).write(to: URL(filePath: folder + "/own.json"))
  }

  /// Inputs without instructions, so that the teacher has to write them.
  convenience init(bootstrapping images: Int, perImage: Int, method: String = "iterations: 1")
    throws
  {
    try self.init(
      images: images, student: Self.vlm,
      """
      data: { instructions: written.json, images: own, instructions_per_image: \(perImage) }
      method: { \(Self.withTestDefaults(method)) }
      """)
  }

  /// Inputs for a task with two choices. It is not calibrated, because drawing the images for that
  /// takes longer than the run.
  ///
  convenience init(
    images: Int, isClassifier: Bool, limit: Int = 1_000,
    method: String = "iterations: 1",
    extra: String = ""
  ) throws {
    let encoder = fixture("Transformer/encoders/dinov2")
    try self.init(
      images: images,
      student: isClassifier ? "{ encoder: [\"\(encoder):8\", \"\(encoder):20\"] }" : Self.vlm,
      """
      data: { images: own }
      task: { prompt: which, choices: [sand, water], group_by: none, calibration: false }
      method: { max_teacher_requests: \(limit), \(method) }
      \(extra)
      """)
  }

  /// A test of instructions has no request limit and no lists of answers, unless it sets them.
  private static func withTestDefaults(_ method: String) -> String {
    let defaults = ["max_teacher_requests": "none", "answers_per_request": "1"]
    return defaults.filter { !method.contains($0.key) }.map { "\($0): \($1), " }.joined() + method
  }

  private static let vlm = "{ path: student, chat_template: plain }"

  private init(images: Int, student: String, hasJudge: Bool = false, _ sections: String) throws {
    let models = try TinyCluster(instructions: 2)
    func write(_ bytes: some Sequence<UInt8>, _ name: String) throws {
      try Data(bytes).write(to: URL(filePath: "\(models.folder)/\(name)"))
    }
    try FileManager.default.createDirectory(
      atPath: models.folder + "/own", withIntermediateDirectories: true)
    for number in 0..<images { try write(Self.png(number), "own/\(number).png") }
    // The settings require this file, which the caller may fill.
    try write("[]".utf8, "own.json")
    let captions = (0..<3).map { ["image": "\($0).png", "caption": "a red circle"] }
    try write(JSONEncoder().encode(captions), "captions.json")
    let benchmark = (0..<2).map {
      #"{"id": "\#($0)", "image": "images/run-00000.png", "question": "\#($0): yes or no", "#
        + #""answer": "yes"}"#
    }
    try write(benchmark.joined(separator: "\n").utf8, "benchmark.jsonl")
    let config = """
      models:
        teacher: { path: teacher, chat_template: plain }
        student: \(student)
        \(hasJudge ? "judge: " + Self.vlm : "")
      \(sections)
      """
    try write(config.utf8, "cluster.yaml")
    self.models = models
    settings = try RunSettings.load(file: models.config)
  }

  deinit { models.remove() }

  /// Noise, so that no image resembles another.
  static func png(_ number: Int) -> [UInt8] {
    var random = SeededRandom(seed: UInt64(number), "pixels")
    return Image(width: 4, height: 4, pixels: (0..<48).map { _ in UInt8(random.below(256)) }).png()
  }

  static func image(_ number: Int) -> Digest { Digest(hashing: png(number)) }
}
