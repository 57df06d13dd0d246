import ChatTemplates
import ArgumentParser
import CoordinatorRuntime
import Datasets
import Distillation
import Domain
import Endpoints
import Formats
import Foundation
import BlobStore
import Logging
import Settings

/// Has the teacher generate the initial instructions for images that have none.
///
/// The instructions for each image cycle through the task types in the prompts' `tasks.txt`. Of two
/// near-duplicates, the first is kept, as in augmentation. Replies are saved incrementally, so an
/// interrupted run can resume. Unreadable images are skipped.
struct FirstInstructions {
  /// Identifies one instruction of one image.
  private struct Place: Hashable, Codable {
    var image: FileName
    /// Zero-based.
    var turn: Int
  }

  /// One saved reply.
  private struct Reply: Codable {
    var place: Place
    var type: String
    var text: String
  }

  private struct Record: Encodable {
    struct Message: Encodable {
      var from = "human"
      var value: String
    }
    var id: String
    var image: String
    var type: String
    var conversations: [Message]
  }

  private static let refusalsShown = 20

  private let settings: ClusterSettings
  private let prompts: PromptSet
  private let perImage: Int
  private let repliesFile: String

  /// - Parameter settings: specify the teacher, the image folder and the output file.
  init(_ settings: ClusterSettings, perImage: Int) throws {
    self.settings = settings
    self.perImage = perImage
    prompts = try settings.loadPrompts()
    repliesFile = settings.data.instructions + ".replies"
  }

  /// Writes the file that the settings name as `data.instructions`.
  func write() async throws {
    let images = try imageNames()
    var file = try ReplyFile(repliesFile, key: \Reply.place)
    let places = images.flatMap { image in (0..<perImage).map { Place(image: image, turn: $0) } }
    let asked = places.filter { file.replies[$0] == nil }
    let paths = Dictionary(images.map { (digest($0), path($0)) }, uniquingKeysWith: { $1 })
    let progress = Progress("generating instructions", unit: "instructions", total: places.count)
    var done = places.count - asked.count
    // These requests are retried on the next attempt.
    var refusals: [String] = []
    try await ask(asked.enumerated().map(question), { try readImage(paths[$0] ?? "") }) {
      number, answer in
      done += 1
      progress.update(done)
      switch answer {
      case .failure(let reason):
        if !refusals.contains(reason.description) { refusals.append(reason.description) }
      case .success(let text):
        try file.append(Reply(place: asked[number], type: task(asked[number]).name, text: text))
      }
    }
    progress.finish(places.count)
    try write(images, file.replies, refusals)
    try? FileManager.default.removeItem(atPath: repliesFile)
  }

  /// Writes the same number of placeholder instructions, so the other inputs can be checked before
  /// a run.
  func writeExamples() throws {
    let records = try imageNames().flatMap { image in
      (1...perImage).map { number in
        Record(
          id: "\(image.text)#\(number)", image: image.text, type: TaskType.conversation.name,
          conversations: [Record.Message(value: "What is thing \(number) in this picture?")])
      }
    }
    try JSONEncoder().encode(records).write(to: URL(filePath: settings.data.instructions))
  }

  private func path(_ image: FileName) -> String { settings.data.images + "/" + image.text }
  private func digest(_ image: FileName) -> Digest { Digest(hashing: path(image).utf8) }

  private func task(_ place: Place) -> TaskType {
    let kinds = prompts.tasks.keys.sorted()
    return kinds.isEmpty ? .conversation : kinds[place.turn % kinds.count]
  }

  private func question(_ number: Int, _ place: Place) -> LocalRequest {
    let task = task(place)
    let text = """
      Write one question or instruction about this picture, of this kind: \
      \(prompts.tasks[task] ?? task.name). It must be possible to answer it from the picture. \
      Reply with the question or instruction alone, on one line, without an answer.
      """
    return LocalRequest(
      prompt: prompts.answer(
        [.user(text, images: [digest(place.image)])], in: settings.models.teacher.chatTemplate),
      maxTokens: settings.maxTokens.instruction, temperature: settings.method.temperature,
      seed: UInt64(number), needsEnd: true)
  }

  private func ask(
    _ asked: [LocalRequest], _ image: @escaping @Sendable (Digest) throws -> LocalImage,
    _ told: (Int, Result<String, Unanswered>) throws -> Void
  ) async throws {
    guard let endpoint = settings.endpoints[.teacher] else {
      let model = settings.models.teacher
      let teacher = try LocalModel(
        model.path, conversation: model.chatTemplate.name, ComputeOptions.parse([]))
      return try teacher.ask(asked, image: image, told: told)
    }
    let client = try endpoint.client { try image($0).bytes }
    switch await client.check() {
    case .denied(let reason), .refused(let reason, _):
      throw CommandError.failed("the teacher's endpoint returned no answers: \(reason)")
    case .answer, .unusable, .busy, .trouble, .away: break
    }
    let watch = Task { try await tellTroubles(of: client) }
    defer { watch.cancel() }
    try await withThrowingTaskGroup(of: (Int, JobOutcome).self) { group in
      var next = 0
      for answered in asked.indices {
        while next < asked.count, next - answered < max(1, await client.capacity) {
          let (number, request) = (next, asked[next].request(to: endpoint.digest))
          group.addTask { (number, try await client.answer(request).outcome) }
          next += 1
        }
        guard let (number, outcome) = try await group.next() else { break }
        switch outcome {
        case .success(let result) where result.stop.isTruncated:
          try told(number, .failure(.server("truncated: raise max_new_tokens.instruction")))
        case .success(let result): try told(number, .success(result.text))
        case .fineTuned: preconditionFailure("an endpoint does not fine-tune")
        case .failure(let failure): try told(number, .failure(.server("\(failure)")))
        }
      }
    }
  }

  /// Logs each distinct reason for failed requests once.
  private func tellTroubles(of client: ChatClient) async throws {
    var last: String?
    while true {
      try await Task.sleep(for: .seconds(1))
      let trouble = await client.trouble
      if let trouble, trouble != last { log("comd: \(trouble)", .warning) }
      last = trouble
    }
  }

  // MARK: Files

  func imageNames() throws -> [FileName] {
    let folder = settings.data.images
    let names = FileManager.default.enumerator(atPath: folder)?.compactMap { $0 as? String } ?? []
    // Skip the metadata files that macOS puts next to images, such as `._a.jpg`.
    let images = names.filter { name in
      let file = URL(filePath: name)
      return ["jpg", "jpeg", "png", "webp"].contains(file.pathExtension.lowercased())
        && !file.lastPathComponent.hasPrefix(".")
    }
    if images.isEmpty { throw CommandError.failed("\(folder) has no JPEG, PNG or WebP files") }
    return images.map(FileName.init).sorted()
  }

  private func write(
    _ images: [FileName], _ replies: [Place: Reply], _ refusals: [String]
  ) throws {
    var records: [Record] = []
    for image in images {
      var kept: [String] = []
      for turn in 0..<perImage {
        guard let reply = replies[Place(image: image, turn: turn)],
          let question = try? cleanProposal(
            reply.text, like: "", charactersMax: settings.method.instructionCharactersMax),
          !kept.contains(where: { rougeL(question, $0) >= settings.method.rougeLMax })
        else { continue }
        kept.append(question)
        records.append(
          Record(
            id: "\(image.text)#\(turn)", image: image.text, type: reply.type,
            conversations: [Record.Message(value: question)]))
      }
    }
    if records.isEmpty {
      // A retry with different settings may produce different replies.
      try? FileManager.default.removeItem(atPath: repliesFile)
      let why =
        refusals.first ?? replies.values.first.map { "one of its replies: \($0.text.prefix(200))" }
      throw CommandError.failed(
        "the teacher generated no usable instruction" + (why.map { "; \($0)" } ?? ""))
    }
    for refusal in refusals.prefix(Self.refusalsShown) {
      log("comd: some instructions were not generated: \(refusal)", .warning)
    }
    if refusals.count > Self.refusalsShown {
      log("comd: and \(refusals.count - Self.refusalsShown) more reasons", .warning)
    }
    log("comd: \(records.count) instructions for \(images.count) images")
    let encoder = JSONEncoder()
    encoder.outputFormatting = [.prettyPrinted, .sortedKeys, .withoutEscapingSlashes]
    try encoder.encode(records).write(
      to: URL(filePath: settings.data.instructions), options: .atomic)
  }
}

/// Reads an image and test-decodes it: a corrupt one would only make the endpoint fail.
private func readImage(_ path: String) throws -> LocalImage {
  let bytes = [UInt8](try Data(contentsOf: URL(filePath: path)))
  _ = try Image.decode(bytes, name: path)
  return LocalImage(name: path, bytes: bytes)
}
