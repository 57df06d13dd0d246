import ComdBasics
import ComdFormats
import ComdKernels
import ComdShapes
import ComdTransformer
import Foundation
import ModelTools
import ShapesTraining

/// A minimal cluster in its own folder: Shapes images and questions, and untrained models with
/// random weights.
///
/// The models' output is deterministic noise: enough to test everything except model quality.
public struct TinyCluster: Sendable {
  public let folder: String
  public var config: String { folder + "/cluster.yaml" }
  /// The first image.
  public var image: String { folder + "/images/run-00000.png" }

  /// - Parameters:
  ///   - instructions: the tuning pool's size; even, because each image has two instructions.
  ///   - precision: the precision of both models.
  ///   - finetune: extra keys for that section, each followed by a comma.
  ///   - extra: complete YAML sections to append to the fixture's config.
  public init(
    instructions: Int = 12, iterations: Int = 1, precision: String = "f32", finetune: String = "",
    extra: String = ""
  ) throws {
    folder = NSTemporaryDirectory() + "tiny-cluster-\(UUID().uuidString)"
    try FileManager.default.createDirectory(
      atPath: folder, withIntermediateDirectories: true)
    let images = instructions / 2
    try writeWorldData(
      folder: folder, split: .run, scenes: images, captions: 3 * images, evaluation: 1,
      questions: 2, seed: 1)
    try Self.judge(seed: 1).save(folder: made("teacher"))
    try Self.model(seed: 2, layers: 1).save(folder: made("student"))
    let text = """
      run: tiny
      coordinator:
        control: "\(Self.anyPort)"
        bulk: "\(Self.anyPort)"
        dashboard: none
      models:
        teacher: { path: teacher, chat_template: plain, precision: \(precision) }
        student: { path: student, chat_template: plain, precision: \(precision) }
      data: { validation_size: 0, \
      instructions: instructions.json, images: images, captions: captions.json }
      method: { iterations: \(iterations), max_teacher_requests: none, \
      judge_attempts: 2, turns: split, seed: 7, \
      scores: expected, preset: small-teacher }
      max_new_tokens: { answer: 6, judge: 2, instruction: 6 }
      pretrain: { batch_size: 8, learning_rate: 1e-2, virtual_ranks: 6, save_steps: 2 }
      finetune: { \(finetune) batch_size: 4, learning_rate: 1e-2, virtual_ranks: 6, save_steps: 2 }
      evaluate: [ { name: exact-match, path: evaluation.jsonl, limit: \(images) } ]
      \(extra)
      """
    try Data(text.utf8).write(to: URL(filePath: config))
  }

  private static let anyPort = "tcp://127.0.0.1:0"

  /// Configures fixed coordinator ports instead of ephemeral ones.
  public func listen(control: Int, bulk: Int) throws {
    var text = try String(contentsOfFile: config, encoding: .utf8)
    for (name, port) in [("control", control), ("bulk", bulk)] {
      text = text.replacingOccurrences(
        of: "\(name): \"\(Self.anyPort)\"", with: "\(name): \"tcp://127.0.0.1:\(port)\"")
    }
    try Data(text.utf8).write(to: URL(filePath: config))
  }

  /// Skips projector pretraining.
  public func removeCaptions() throws {
    let text = try String(contentsOfFile: config, encoding: .utf8)
    try Data(text.replacing(", captions: captions.json", with: "").utf8)
      .write(to: URL(filePath: config))
  }

  public func remove() { try? FileManager.default.removeItem(atPath: folder) }

  private func made(_ name: String) throws -> String {
    let path = folder + "/" + name
    try FileManager.default.createDirectory(atPath: path, withIntermediateDirectories: true)
    return path
  }

  /// Names of the tensors that differ between two model folders.
  public static func tensorsThatDiffer(_ a: String, _ b: String) throws -> Set<String> {
    let (a, b) = (try TensorStore(folder: a), try TensorStore(folder: b))
    let all = Set(a.names).union(b.names)
    return try all.filter { name in
      guard a.contains(name), b.contains(name) else { return true }
      return try a.floats(name) != b.floats(name)
    }
  }

  /// A model biased toward number tokens, so that its output parses as a judge's two scores.
  private static func judge(seed: UInt64) throws -> Model {
    let model = try model(seed: seed, layers: 2)
    let columns = 24
    guard let tokenizer = model.tokenizer,
      let embedding = model.tensor("language_model.model.embed_tokens.weight")
    else { preconditionFailure("the tiny model has words") }
    let numbers = Set((1...10).flatMap { tokenizer.encode("\($0)") })
    for token in 0..<embedding.count / columns {
      embedding[token * columns] = numbers.contains(Int32(token)) ? 3 : 1
    }
    return model
  }

  private static func model(seed: UInt64, layers: Int) throws -> Model {
    let tokenizer = try worldTokenizer(prompts: [:])
    let vision = VisionConfig(
      family: .dinov2, hiddenSize: 16, intermediateSize: 32, layerCount: 1, headCount: 2,
      imageSize: Drawing.side, patchSize: Drawing.cellSide, normEpsilon: 1e-6, activation: .gelu)
    let text = DecoderConfig(
      architecture: .llama, vocabularySize: tokenizer.vocabularyCount, hiddenSize: 24,
      intermediateSize: 48, layerCount: layers, headCount: 2, keyValueHeadCount: 1, headSize: 12,
      contextLength: 256, normEpsilon: 1e-5, ropeBase: 10_000, queryKeyValueBias: false,
      tiedEmbedding: true, beginToken: 2, endTokens: [3], padToken: 0)
    let config = VisionLanguageConfig(
      tower: vision, decoder: text, imageToken: 4, featureLayer: -1, imageTokenCount: 9)
    let processor = ImageProcessor(
      kind: .bit, resize: .exact(ImageProcessor.Size(height: 48, width: 48)), crop: nil,
      normalization: ImageProcessor.Normalization(
        mean: [0.5, 0.5, 0.5], deviation: [0.25, 0.25, 0.25]))
    return Model.random(
      .visionLanguage(config), RandomInitialisation(seed: seed, deviation: 0.2),
      tokenizer: tokenizer,
      imageProcessor: processor)
  }
}
