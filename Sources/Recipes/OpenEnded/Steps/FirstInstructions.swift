import ComdCoordinatorRuntime
import ComdData
import ComdMessages
import ComdOpenEndedRules
import ComdSettings
import ComdSharedSteps
import ComdStore
import Foundation
import Logging

/// The files of the bootstrapping phase: the images that it reads, and the instructions file that
/// it writes.
struct FirstInstructions: Sendable {
  let settings: RunSettings
  var plan: BootstrapPlan
  /// The number of files in the image folder, including the skipped ones.
  var files: Int
  var skipped: SkippedRecords
  /// The file names of the plan's images, relative to the image folder.
  var names: [Digest: String] = [:]

  /// Adds an image to the plan, unless it is a copy of an earlier one.
  mutating func add(_ image: Digest, named name: String) {
    if let earlier = names[image] {
      return skipped.add(
        file: settings.data.images, topic: "duplicate image",
        reason: "image \(name) is a copy of \(earlier)")
    }
    names[image] = name
    plan.images.append(image)
  }

  /// Stores the counts for the report, lists the rejected replies, and writes the instructions
  /// file. A file that has appeared there in the meantime is kept.
  func save(
    _ decisions: [FirstDecision], in store: RunStore, _ folder: RunFolder, _ log: Logger
  ) throws {
    let path = settings.data.instructions
    if FileManager.default.fileExists(atPath: path) {
      return log.warning("\(path) exists now: the run uses it, not the teacher's latest replies")
    }
    // No phase precedes this one, so all usage so far is its own.
    var counts = RunReport.FirstInstructions(
      images: plan.images.count, asked: decisions.count,
      tokens: try Budget(settings.services, store: store).servers()?.first)
    var rejected = SkippedRecords(phase: "first-instructions")
    for decision in decisions {
      guard case .failure(let rejection) = decision.outcome else { continue }
      counts.accepted -= 1
      counts.rejected[rejection.topic, default: 0] += 1
      // Quarantined jobs have their own list, with the workers' reasons.
      if rejection == .failed { continue }
      rejected.add(
        file: names[decision.reply.image] ?? "", topic: rejection.topic, reason: "\(decision)")
    }
    try rejected.finish(of: decisions.count, atMost: 1, in: folder, log)
    try store.setValue(Fact.firstInstructions, counts)
    try write(decisions, to: path)
    log.notice("saved \(counts.accepted) instructions about \(counts.images) images as \(path)")
  }

  /// Writes a placeholder for each planned instruction, so that a run's inputs can be checked
  /// without asking the teacher.
  func writePlaceholders(to path: String) throws {
    let decisions = plan.images.flatMap { image in
      (0..<plan.perImage).map { turn in
        FirstDecision(
          FirstReply(image: image, turn: turn, type: .conversation, text: nil),
          .success("What is thing \(turn + 1) in this image?"))
      }
    }
    try write(decisions, to: path)
  }

  /// Writes the admitted instructions in LLaVA's format.
  private func write(_ decisions: [FirstDecision], to path: String) throws {
    struct Record: Encodable {
      var id: String
      var image: String
      var type: String
      var conversations: [[String: String]]
    }
    let records = decisions.compactMap { decision -> Record? in
      let reply = decision.reply
      guard let text = decision.instruction, let name = names[reply.image] else { return nil }
      return Record(
        id: "\(name)#\(reply.turn)", image: name, type: reply.type.name,
        conversations: [["from": "human", "value": text]])
    }
    do {
      try FileManager.default.createDirectory(
        at: URL(filePath: path).deletingLastPathComponent(), withIntermediateDirectories: true)
      try RunReport.encoder().write(records, toFile: path)
    } catch {
      throw PreparationError.instructionsNotSaved(file: path, reason: error.localizedDescription)
    }
  }
}
