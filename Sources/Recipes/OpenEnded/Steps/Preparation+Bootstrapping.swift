import ComdBackends
import ComdCoordinatorCore
import ComdCoordinatorRuntime
import ComdData
import ComdMessages
import ComdOpenEndedRules
import ComdSettings
import ComdSharedSteps
import ComdStore
import Logging

extension Preparation {
  /// Reads the image folder, and checks what can be checked before the teacher is paid.
  ///
  /// - Parameters:
  ///   - models: the local models, the teacher first if it is one of them.
  ///   - evaluated: the teacher's requests for the evaluation sets.
  /// - Returns: nil if the run has instructions.
  func readImageFolder(for models: PromptedModels, evaluated: Int)
    throws -> FirstInstructions?
  {
    guard let perImage = settings.instructionsToGenerate, try !store.hasFixedInputs() else {
      return nil
    }
    for (model, _) in models { try model.requireVision() }
    let first = try readImages(perImage: perImage, evaluated: evaluated)
    guard let image = first.plan.images.first else {
      throw PreparationError.noImages(
        folder: settings.data.images, first: first.skipped.records.first)
    }
    if settings.endpoints[.teacher] == nil, !settings.isExternal(.teacher),
      let (teacher, template) = models.first
    {
      for turn in 0..<perImage {
        let prompt = prompts.firstInstruction(about: image, turn: turn, in: template)
        if teacher.oversize(of: prompt) == nil { continue }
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
    return first
  }

  /// Skips files that cannot be decoded, and copies of an earlier file.
  private func readImages(perImage: Int, evaluated: Int) throws -> FirstInstructions {
    let listing = try ImageListing(folder: settings.data.images)
    let names = imagesWithinLimit(
      listing.images.map(\.text), perImage: perImage, evaluated: evaluated)
    var first = FirstInstructions(
      settings: settings, plan: BootstrapPlan(images: [], perImage: perImage), files: listing.files,
      skipped: SkippedRecords(phase: Self.imageFolderTitle))
    try reader.forEachImage(of: names, "reading images") { name, found in
      switch found {
      case .success(let image): first.add(image, named: name)
      case .failure(let kind): first.skipped.add(DataProblem(file: settings.data.images, kind))
      }
    }
    first.skipped.add(listing, in: settings.data.images)
    // A folder is not a curated dataset: any number of its files may be skipped.
    try first.skipped.finish(of: listing.files, atMost: 1, in: folder, log)
    return first
  }
}
