import ComdBasics
import ComdBlobStore
import ComdFormats
import ComdKernels
import ComdMessages
import ComdSettings
import ComdSharedSteps
import ComdStore
import ComdTaskRules
import ComdTransformer
import Logging

/// Embeds a task's classes with an encoder's text tower, in this process. The ledger keeps the
/// embeddings, so that neither a resumed run nor the next one computes them again.
final class ClassNameEmbedder {
  /// The texts between two checks for cancellation, which take a few seconds.
  private static let batchSize = 50

  let captions: [String]
  private let task: PlannedTask
  /// By the extractor's digest.
  private var known: [Digest: ClassNames?] = [:]

  private var log: Logger { task.inputs.log }

  init(_ heads: ClassHeads, _ task: PlannedTask) {
    captions = heads.captions(describedAs: task.options.descriptions)
    self.task = task
  }

  /// Nil if the encoder has no text tower that can be read, or lacks its last layer.
  func names(for extractor: FeatureExtractor, on compute: Compute) throws -> ClassNames? {
    if let names = known[extractor.model] { return names }
    var names: ClassNames?
    do {
      if let columns = extractor.config.pooledRange,
        let config = try TextTowerConfig.find(in: extractor.source),
        config.embeddingSize == columns.count
      {
        names = ClassNames(
          embeddings: try embeddings(config, of: extractor, on: compute), columns: columns)
      }
    } catch let error as FormatError {
      log.warning("the class names are not used, because the text tower cannot be read: \(error)")
    }
    known.updateValue(names, forKey: extractor.model)
    return names
  }

  private func embeddings(
    _ config: TextTowerConfig, of extractor: FeatureExtractor, on compute: Compute
  ) throws -> [[Float]] {
    // The extractor's digest covers only the vision tower.
    let model = try task.inputs.preparation.digest(ofEncoderAt: extractor.source)
    let addresses = captions.map { address(of: $0, in: model) }
    let ledger = task.store.ledger
    let present = try ledger.known(addresses)
    let missing = zip(captions, addresses).filter { !present.contains($1) }.map(\.0)
    if !missing.isEmpty {
      let tower = try TextTower(config, folder: extractor.source, on: compute)
      try embed(Set(missing).sorted(), with: tower, of: model, at: extractor.source)
    }
    try task.store.pin(model, as: "text tower of \(extractor.modelName)", at: extractor.source)
    let stored = try ledger.results(for: addresses)
    return try addresses.map { address in
      guard let values = stored[address]?.features, values.count == config.embeddingSize else {
        throw StoreError.corrupt(path: ledger.path, reason: "a text embedding has a wrong length")
      }
      return values
    }
  }

  private func embed(_ texts: [String], with tower: TextTower, of model: Digest, at path: String)
    throws
  {
    if let long = texts.first(where: tower.truncates) {
      log.warning("the text tower reads only the beginning of \(long.debugDescription)")
    }
    for start in stride(from: 0, to: texts.count, by: Self.batchSize) {
      try Task.checkCancellation()
      let batch = Array(texts[start...].prefix(Self.batchSize))
      log.log(
        level: texts.count > Self.batchSize ? .notice : .info,
        "embedding class names \(start + 1) to \(start + batch.count) of \(texts.count)")
      let embeddings = try tower.embeddings(of: batch)
      guard embeddings.joined().allSatisfy(ClosedRange.features.contains) else {
        throw FormatError(
          file: path, subject: "the text tower",
          problem: .malformed(found: "an embedding that is not finite"), expected: "numbers",
          remedy: "download the model again")
      }
      let results = embeddings.map {
        GenerationResult(text: "", tokens: [], stop: .stopToken, promptTokens: 0, features: $0)
      }
      let addresses = batch.map { address(of: $0, in: model) }
      try task.store.ledger.keep(derived: Array(zip(addresses, results)))
    }
  }

  private func address(of text: String, in model: Digest) -> Digest {
    Digest(hashing: "text embedding\0\(model.hex)\0\(text)".utf8)
  }
}

extension ClassHeads {
  /// For each class of each head, a caption of its images in the form that SigLIP 2 recommends.
  ///
  /// - Parameter descriptions: see `TaskSettings.descriptions`.
  func captions(describedAs descriptions: [String: String]) -> [String] {
    let subjects = heads.flatMap { head in head.labels.map(head.subject) }
    return zip(labels, subjects).map { label, subject in
      guard let shown = descriptions[label] ?? subject?.replacing("_", with: " ") else {
        return "this is a photo."
      }
      return "this is a photo of \(shown)."
    }
  }

  /// The classes that the names alone give an image. A head has none if one of its classes is an
  /// absence, such as "no" or "other", and the user has not described what its images show.
  func zeroShotClasses(
    of features: [Float], by names: ClassNames, describedAs descriptions: [String: String]
  ) -> [Int?] {
    // The keys of the descriptions name the field, too.
    var remainingKeys = labels[...]
    return zip(heads, names.nearestClasses(to: features, sizes: sizes)).map { head, nearest in
      let keys = remainingKeys.prefix(head.labels.count)
      remainingKeys.removeFirst(keys.count)
      let hasAbsence = zip(head.labels, keys).contains { label, key in
        descriptions[key] == nil && (head.subject(of: label) == nil || Choices.meansNothing(label))
      }
      return hasAbsence ? nil : nearest
    }
  }
}

extension ClassHeads.Head {
  /// What the images of a class show. It is nil for an absence, because a text tower does not
  /// understand negation.
  fileprivate func subject(of label: String) -> String? {
    let field = String(name.split(separator: ".").last ?? "")
    switch label {
    case "false", "null": return nil
    case "true": return field
    case _ where Int(label) != nil && field != "answer": return "\(label) \(field)"
    default: return label
    }
  }
}
