import ComdClients
import ComdCoordinatorRuntime
import ComdFormats
import ComdMessages
import ComdSettings
import ComdSharedRules
import ComdSharedSteps
import ComdStore
import ComdTransformer

// How a run reads its images. The mapping becomes a part of each model: of a local one's image
// processor, and of an endpoint's settings. Workers therefore get it with the model, and it is in
// the address of every stored answer and feature vector.

extension RunSettings {
  /// Chooses the run's pixel mapping, or keeps it if the run has started, and checks that the
  /// images show something.
  ///
  /// - Parameter earlier: the run of `--results-from`.
  /// - Throws: `SettingsError` if most images are blank.
  mutating func inspectImages(in store: RunStore, after earlier: String?, _ reporter: Reporter)
    throws
  {
    let sample = try store.hasStarted() ? nil : imageSample
    let mapping: PixelMapping
    if let sample {
      mapping = try choosePixelMapping(on: sample, after: earlier, reporter)
      try store.setPixelMapping(mapping)
    } else {
      mapping = try store.pixelMapping()
      guard reading.imageOptions.applied(to: mapping) == mapping else {
        throw ComdError.invalidInput(
          "\(store.folder) was started with pixel_range \(mapping.range) and alpha "
            + "\(mapping.alpha.rawValue); to change them, start a run in another --dir")
      }
    }
    reporter.announce(mapping)
    if !reading.imageOptions.allowsBlankImages, method.maxTeacherRequests != 0 {
      try sample?.requireContent(mapping, reporter)
    }
    guard mapping == .standard || engine == nil else {
      throw ComdError.invalidInput(
        "an external `engine:` cannot read images in this way; convert them to 8-bit RGB, or set "
          + "`pixel_range: \(PixelRange.full)` and `alpha: blend` under `task:`")
    }
    guard mapping == .standard || !device.usesTorch || localRoles.isEmpty else {
      throw ComdError.invalidInput(
        "the PyTorch engine cannot read images in this way; convert them to 8-bit RGB, or pass "
          + "--pixel-range \(PixelRange.full) --alpha blend")
    }
    task?.pixelMapping = mapping
  }

  /// Gives the models the run's pixel mapping. A classifier gets it when it is assembled. If the
  /// run has started without one, each model keeps its own.
  ///
  /// - Precondition: the models' paths are local.
  mutating func applyPixelMapping(of store: RunStore?) throws {
    guard let mapping = try store?.chosenPixelMapping(), engine == nil else { return }
    for role in endpoints.keys { endpoints[role]?.pixelMapping = mapping }
    try updateLocalModels { model, _ in
      // A judge may read only text.
      if mapping != .standard, (try? ModelFiles(model.path))?.seesImages == false { return }
      model.path = try mappedModel(model.path, mapping)
    }
  }

  private var imageSample: FolderSample {
    guard task == nil, instructionsToGenerate == nil else { return FolderSample(of: data.images) }
    return FolderSample(namedIn: data.instructions, folder: data.images, reading)
  }

  /// Imported answers, and a student that is trained further, need their own mapping.
  private func choosePixelMapping(
    on sample: FolderSample, after earlier: String?, _ reporter: Reporter
  ) throws -> PixelMapping {
    let ofEarlierRun = try earlier.map { try RunStore(reading: $0).pixelMapping() }
    let ofStudent = PixelMapping(ofStudentAt: models.student.path)
    let inherited = [ofEarlierRun, ofStudent].compactMap(\.self).first { $0 != .standard }
    let profiles = sample.profiles()
    let mapping = reading.imageOptions.applied(
      to: inherited ?? PixelMapping(fitting: profiles.map(\.value)))
    var losses = MappingLosses(mapping)
    for (name, profile) in profiles { losses.add(profile, of: name) }
    if let summary = losses.summary { reporter.warning(summary + MappingLosses.remedy) }
    return mapping
  }
}
