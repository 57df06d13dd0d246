import ComdBlobStore
import ComdChat
import ComdFormats
import ComdMessages
import ComdPlatform
import ComdWire
import Foundation
import Logging

/// Fine-tunes a student with the `engine.train` command.
struct ExternalTrainer: Sendable {
  let command: String
  let library: ModelLibrary
  let blobs: BlobClient
  /// Each fine-tuning run has a subfolder here, which is kept as long as the run can be resumed.
  let folder: String
  let activity: Activity
  let log: Logger

  /// - Parameter address: identifies the fine-tuning run, so that a retry finds its checkpoints.
  /// - Returns: the new student, which has been uploaded.
  func finetune(_ fineTuning: ExternalFineTuning, address: Digest) async throws -> Digest {
    let place = folder + "/" + address.hex.prefix(16)
    let out = place + "/out"
    let files = FileManager.default
    for old in [out, place + "/images"] { try? files.removeItem(atPath: old) }
    for new in [out, place + "/images", place + "/checkpoints"] {
      try files.createDirectory(atPath: new, withIntermediateDirectories: true)
    }
    let student = try await library.path(of: fineTuning.student)
    try await writeSamples(fineTuning.samples, to: place)
    var values = fineTuning.hyperparameters
    values.merge([
      "model": student, "data": place + "/data.jsonl", "out": out,
      "checkpoints": place + "/checkpoints",
    ]) { $1 }
    let running = try ExternalCommand(command, values, logPath: place + "/log.txt")
    log.info("fine-tuning with `\(RedactedCommand(command))`; logging to \(running.logPath)")
    let status = try await ComdPlatform.running(running.wait) { await tellProgress(of: running) }
    try Task.checkCancellation()
    if status != 0 { throw running.ending(status) }
    try complete(out, from: student)
    try check(out, against: student)
    let digest = try await library.publish(folder: out)
    try? files.removeItem(atPath: place)
    return digest
  }

  /// Forwards the command's last line of output: to the run's status immediately, and to the log
  /// once a minute.
  private func tellProgress(of running: ExternalCommand) async {
    var logged = (line: "", at: ContinuousClock.now)
    defer { activity.text = "" }
    while (try? await Task.sleep(for: .seconds(2))) != nil {
      let line = String(running.lastLines(1).suffix(200))
      activity.text = line
      guard line != logged.line, .now - logged.at >= .seconds(60) else { continue }
      log.info("fine-tuning: \(line)")
      logged = (line, .now)
    }
  }

  // MARK: - Samples

  /// Writes JSON Lines. Each object has `messages`, whose contents are lists of text and image
  /// parts, and `images`, the image files in order.
  private func writeSamples(_ samples: Digest, to place: String) async throws {
    let conversations = try decodeTrainingSamples(try await blobs.bytes(of: samples))
      .flatMap(\.sequences)
    try await blobs.fetch(Set(conversations.flatMap { Prompt($0.map(\.part)).images }))
    var written: [Digest: String] = [:]
    var lines = Data()
    let encoder = JSONEncoder()
    encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
    for conversation in conversations {
      for image in Prompt(conversation.map(\.part)).images where written[image] == nil {
        let file = try ExportedImage(await blobs.bytes(of: image), name: image.hex, within: .init())
        let path = place + "/images/\(image.hex.prefix(32))." + file.format.extensions[0]
        try Data(file.bytes).write(to: URL(filePath: path))
        written[image] = path
      }
      lines += try encoder.encode(SampleLine(conversation) { written[$0] ?? "" })
      lines.append(UInt8(ascii: "\n"))
    }
    try lines.write(to: URL(filePath: place + "/data.jsonl"))
  }

  // MARK: - Result

  /// Copies the files that a trainer need not write: tokenizer, chat template, image processor.
  private func complete(_ out: String, from student: String) throws {
    let files = FileManager.default
    // A GGUF file has none.
    for name in (try? files.contentsOfDirectory(atPath: student)) ?? []
    where !name.contains("safetensors") && !files.fileExists(atPath: out + "/" + name) {
      // Links point into the cache, whose files may be evicted.
      let source = URL(filePath: student + "/" + name).resolvingSymlinksInPath()
      try files.copyItem(at: source, to: URL(filePath: out + "/" + name))
    }
  }

  /// Checks that the weights exist and are finite, and that the vocabulary size is unchanged.
  private func check(_ out: String, against student: String) throws {
    let store = try TensorStore(folder: out)
    for name in store.names { try store.checkNumbers(name, shape: try store.shape(of: name)) }
    let before = vocabularySize(student)
    let now = vocabularySize(out)
    if let before, let now, before != now {
      throw ExternalCommand.Failure(
        description: "the fine-tuned model has \(now) tokens, but the original has \(before); "
          + "the trainer must not change the vocabulary")
    }
  }

  private func vocabularySize(_ folder: String) -> Int? {
    struct Config: Decodable {
      struct Text: Decodable { var vocab_size: Int? }
      var vocab_size: Int?
      var text_config: Text?
    }
    let config = FileManager.default.contents(atPath: folder + "/config.json").flatMap {
      try? JSONDecoder().decode(Config.self, from: $0)
    }
    return config?.text_config?.vocab_size ?? config?.vocab_size
  }
}

/// A sample in the format that trainers such as TRL read.
struct SampleLine: Encodable {
  struct Message: Encodable {
    struct Part: Encodable {
      var type: String
      var text: String?
    }
    var role: String
    var content: [Part]
    /// 0 for an assistant message that is only context, as in OpenAI's fine-tuning format.
    var weight: Int?
  }
  var messages: [Message] = []
  var images: [String] = []

  /// - Parameters:
  ///   - conversation: in the `messages` chat template, whose special tokens mark the roles. The
  ///     model is trained on the answers.
  ///   - image: the path of an image's file.
  init(_ conversation: [SamplePart], image: (Digest) -> String) {
    for (message, trained) in ComdMessages.Message.list(from: conversation) {
      let content = message.parts.map { part in
        switch part {
        case .text(let text): Message.Part(type: "text", text: text)
        case .image: Message.Part(type: "image")
        }
      }
      let isContext = message.role == .assistant && !trained
      messages.append(
        Message(role: message.role.rawValue, content: content, weight: isContext ? 0 : nil))
      images += message.images.map(image)
    }
  }
}
