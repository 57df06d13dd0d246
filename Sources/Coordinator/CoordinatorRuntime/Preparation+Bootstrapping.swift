import ChatTemplates
import CoordinatorCore
import Datasets
import Distillation
import Domain
import Foundation
import Logging
import PromptEncoding
public import Settings
import Store

extension ClusterSettings {
  /// The names of the image files in `data.images`, sorted.
  public var imageNames: [String] {
    let names = FileManager.default.enumerator(atPath: data.images)?.compactMap { $0 as? String }
    // Skip the metadata files that macOS puts next to images, such as `._a.jpg`.
    return (names ?? []).filter { name in
      let file = URL(filePath: name)
      return ["jpg", "jpeg", "png", "webp"].contains(file.pathExtension.lowercased())
        && !file.lastPathComponent.hasPrefix(".")
    }.map(FileName.init).sorted().map(\.text)
  }
}

extension Preparation {
  static let imageFolderTitle = "image-folder"

  /// Reads the image folder, and checks what can be checked before the teacher is paid.
  ///
  /// - Parameter models: the local models, the teacher first if it is one of them.
  /// - Returns: nil if the run has instructions.
  func readImageFolder(for models: [(CheckedModel, ChatTemplate)]) throws -> FirstInstructions? {
    guard let perImage = settings.instructionsToGenerate, try !store.phase().hasPool else {
      return nil
    }
    for (model, _) in models { try model.requireVision() }
    var first = try readImages(perImage: perImage)
    guard let image = first.plan.images.first else {
      throw PreparationError.noImages(
        folder: settings.data.images, first: first.skipped.records.first)
    }
    if settings.endpoints[.teacher] == nil, !settings.isExternal(.teacher),
      let (teacher, template) = models.first
    {
      for turn in 0..<perImage {
        let prompt = run.prompts.firstInstruction(about: image, turn: turn, in: template)
        guard let prompt, !teacher.fits(prompt) else { continue }
        throw PreparationError.model(
          path: "models.teacher",
          what: "the prompt for first instructions has \(teacher.length(of: prompt)) tokens, but "
            + "the context length is \(teacher.contextLength): put a shorter "
            + "\(PromptRole.bootstrap.fileName) in the `prompts` folder")
      }
    }
    let requests = first.plan.images.count * perImage
    let used = min(requests, settings.data.instructionsLimit ?? .max)
    if used < requests {
      log.warning(
        """
        data.max_instructions uses only \(used) of the \(requests) instructions that the teacher \
        will generate: use fewer images, or lower data.instructions_per_image
        """)
    }
    let validation = settings.data.validationSize(of: used)
    if validation > used / 2 { throw PreparationError.validationSetTooLarge(validation, of: used) }
    first.readStoredReplies()
    return first
  }

  /// Skips files that cannot be decoded, and copies of an earlier file.
  private func readImages(perImage: Int) throws -> FirstInstructions {
    let names = settings.imageNames
    var first = FirstInstructions(
      settings: settings, plan: BootstrapPlan(images: [], perImage: perImage), files: names.count,
      skipped: SkippedRecords(phase: Self.imageFolderTitle))
    progress.begin("reading images", unit: "images", total: names.count)
    defer { progress.end() }
    for start in stride(from: 0, to: names.count, by: 1024) {
      let some = Array(names[start..<min(start + 1024, names.count)])
      let found = fileDigests.digests(ofImages: some, in: reader.folder)
      for name in some {
        switch found[FileName(name)] {
        case .success(let image)?: first.add(image, named: name)
        case .failure(let kind)?: first.skipped.add(DataProblem(file: settings.data.images, kind))
        case nil: preconditionFailure("every image of the batch was checked")
        }
      }
      progress.add(some.count)
      try fileDigests.saveNowAndThen()
    }
    try fileDigests.save()
    // A folder is not a curated dataset: any number of its files may be skipped.
    try first.skipped.finish(of: names.count, atMost: 1, in: folder, log)
    return first
  }
}
