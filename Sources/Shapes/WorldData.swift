import ComdFormats
import ComdMessages
import Foundation

/// Names of the files that `writeWorldData` writes.
public enum WorldFile {
  public static let images = "images"
  public static let instructions = "instructions.json"
  public static let captions = "captions.json"
  public static let evaluation = "evaluation.jsonl"
  public static let all = [images, instructions, captions, evaluation]
}

/// Writes images with questions and captions in the formats that a run reads: LLaVA's JSON for the
/// instructions (one record per image and task type), image-caption pairs for projector
/// pretraining, and an evaluation set with exact answers and the nine dimensions as categories.
/// Every record contains the code of its scene, for the oracle.
///
/// - Parameters:
///   - scenes: the number of images with instructions, from `split`.
///   - captions: the number of images with captions, from `split`.
///   - evaluation: questions of each kind, each with an image from the evaluation split.
///   - questions: the maximum for each image with instructions.
/// - Throws: if a file cannot be written.
public func writeWorldData(
  folder: String, split: Split, scenes count: Int, captions captionCount: Int,
  evaluation evaluationPerKind: Int, questions: Int, seed: UInt64
) throws {
  let images = URL(fileURLWithPath: folder).appendingPathComponent(WorldFile.images)
  try FileManager.default.createDirectory(at: images, withIntermediateDirectories: true)
  var random = SeededRandom(seed: seed, "world data")

  var instructions: [InstructionRecord] = []
  for number in 0..<count {
    let scene = Scene.sample(from: split, using: &random)
    let name = String(format: "run-%05d.png", number)
    try write(scene, images.appendingPathComponent(name))
    let exercises = scene.exercises(questions, of: QuestionKind.allCases, using: &random)
    instructions += records(exercises, scene: scene, image: name)
  }
  try write(instructions, folder + "/" + WorldFile.instructions)

  var captions: [[String: String]] = []
  for number in 0..<captionCount {
    let scene = Scene.sample(from: split, using: &random)
    let name = String(format: "caption-%05d.png", number)
    try write(scene, images.appendingPathComponent(name))
    captions.append(["image": name, "caption": scene.caption, "scene": scene.code])
  }
  try write(captions, folder + "/" + WorldFile.captions)

  var text = Data()
  let items = evaluationQuestions(from: .evaluation, perKind: evaluationPerKind, seed: seed)
  for (number, item) in items.enumerated() {
    let name = String(format: "evaluation-%05d.png", number)
    try write(item.scene, images.appendingPathComponent(name))
    let question = item.exercise.question
    let record: [String: String] = [
      "id": "\(number + 1)", "image": "\(WorldFile.images)/\(name)", "question": question.text,
      "answer": item.exercise.answer.text, "category": question.query.kind.dimension.rawValue,
      "scene": item.scene.code,
    ]
    text.append(try jsonEncoder().encode(record))
    text.append(UInt8(ascii: "\n"))
  }
  try text.write(to: URL(fileURLWithPath: folder + "/" + WorldFile.evaluation), options: .atomic)
}

extension Drawing {
  /// The drawing as a PNG file.
  public var png: [UInt8] {
    Image(width: Drawing.side, height: Drawing.side, pixels: bytes).png()
  }
}

private struct InstructionRecord: Encodable {
  struct Message: Encodable {
    var from: String
    var value: String
  }
  var id: String
  var image: String
  var type: String
  var scene: String
  var conversations: [Message]
}

/// One record per task type, with the true answers, which a run does not train on.
private func records(
  _ exercises: [Exercise], scene: Scene, image: String
) -> [InstructionRecord] {
  let tasks: [InstructionType] = [.conversation, .detail, .complexReasoning]
  return tasks.compactMap { task in
    let turns = exercises.filter { $0.question.query.kind.type == task }
    guard !turns.isEmpty else { return nil }
    var messages: [InstructionRecord.Message] = []
    for (number, turn) in turns.enumerated() {
      let mark = number == 0 ? "<image>\n" : ""
      messages.append(.init(from: "human", value: mark + turn.question.text))
      messages.append(.init(from: "gpt", value: turn.answer.text))
    }
    let id = image.prefix { $0 != "." } + "-" + task.name
    return InstructionRecord(
      id: String(id), image: image, type: task.name, scene: scene.code, conversations: messages)
  }
}

private func write(_ scene: Scene, _ url: URL) throws {
  try Data(scene.drawing().png).write(to: url, options: .atomic)
}

private func write(_ records: some Encodable, _ path: String) throws {
  try jsonEncoder().encode(records).write(to: URL(fileURLWithPath: path), options: .atomic)
}

private func jsonEncoder() -> JSONEncoder {
  let encoder = JSONEncoder()
  encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
  return encoder
}
