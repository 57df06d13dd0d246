import ComdDistillation
import ComdBlobStore
import ComdCoordinatorRuntime
import ComdDomain
public import ComdSettings
import ComdStore
import Foundation

/// A random subset of a run's inputs, for a short trial run that measures the speed.
public struct TrialInputs: Sendable {
  /// The most instructions, and the most conversations.
  public static let most = 2_000

  let instructions: [Instruction]
  let conversations: [[Turn<Digest>]]

  init(_ instructions: [Instruction], _ conversations: [[Turn<Digest>]]) {
    var random = SeededRandom(seed: 1, "trial")
    // Instructions about one image stay together, because they are much faster than the same number
    // about different images. An image's digest is as good as a random key.
    let keys = instructions.map { $0.images.first?.words.0 ?? random.next() }
    let order = instructions.indices.sorted { (keys[$0], $0) < (keys[$1], $1) }
    self.instructions = order.prefix(Self.most).map { instructions[$0] }
    self.conversations = Array(random.shuffled(conversations).prefix(Self.most))
  }
}

extension InputCheck {
  /// Writes the first instructions and conversations of `inputs` as the dataset of a separate run.
  ///
  /// - Returns: the settings of that run: one iteration without evaluation sets.
  public func writeTrial(
    _ inputs: TrialInputs, instructions: Int, conversations: Int, to folder: String
  ) throws -> RunSettings {
    try FileManager.default.createDirectory(atPath: folder, withIntermediateDirectories: true)
    func write(_ records: [ChatRecord], as name: String) throws -> String {
      let file = folder + "/" + name
      try JSONEncoder().encode(records).write(to: URL(filePath: file))
      return file
    }

    let instructionRecords = inputs.instructions.prefix(instructions).map { instruction in
      let turn = Turn(prompt: instruction.messages, answer: instruction.reference ?? "")
      return ChatRecord([turn.mapImages(path)], type: "\(instruction.type)")
    }
    let conversationRecords = inputs.conversations.prefix(conversations).map { turns in
      ChatRecord(turns.map { $0.mapImages(path) })
    }

    let instructionFile = try write(instructionRecords, as: "instructions.json")
    var trial = preparation.settings.trial(
      on: DataSettings(instructions: instructionFile, images: "/"))
    if !conversationRecords.isEmpty {
      trial.data.conversations = try write(conversationRecords, as: "conversations.json")
    }
    trial.reading.encoding = .utf8
    // The records already are what `method.turns` made of them.
    trial.turns = .context
    // A trial is meant to be short, so it should not warn that it has few steps.
    trial.minSteps.finetune = 1
    return trial
  }

  private func path(of image: Digest) -> String {
    preparation.fileDigests.file(of: image)?.path ?? preparation.store.blobs.path(image)
  }
}
