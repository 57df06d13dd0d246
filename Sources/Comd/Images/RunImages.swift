import ComdCoordinatorRuntime
import ComdDistillation
import ComdDomain
import ComdFormats
import ComdSettings
import ComdStore
import ComdTasks

// How a run reads its images. The mapping becomes a part of each model: of a local one's image
// processor, and of an endpoint's settings. Workers therefore get it with the model, and it is in
// the address of every stored answer and feature vector.

extension RunSettings {
  /// Chooses the task's pixel mapping, or keeps it if the run has started, and checks that the
  /// images show something.
  ///
  /// - Parameter earlier: the run of `--results-from`.
  /// - Throws: `SettingsError` if most images are blank.
  mutating func inspectImages(in store: RunStore, after earlier: String?, _ reporter: Reporter)
    throws
  {
    let isNew = try !store.hasStarted()
    guard let task else {
      if isNew { warnOfUnsuitableImages(reporter) }
      return
    }
    let sample = isNew ? FolderSample(of: data.images) : nil
    let mapping: PixelMapping
    if let sample {
      mapping = try choosePixelMapping(for: task, on: sample, after: earlier, reporter)
      try store.setPixelMapping(mapping)
    } else {
      mapping = try store.pixelMapping()
      guard task.imageOptions.applied(to: mapping) == mapping else {
        throw ComdError.invalidInput(
          "\(store.folder) was started with pixel_range \(mapping.range) and alpha "
            + "\(mapping.alpha.rawValue); to change them, start a run in another --dir")
      }
    }
    reporter.announce(mapping)
    if !task.imageOptions.allowsBlankImages, method.maxTeacherRequests != 0 {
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
    self.task?.pixelMapping = mapping
  }

  /// Gives the models the task's pixel mapping. A classifier gets it when it is assembled.
  ///
  /// - Precondition: the models' paths are local.
  mutating func applyPixelMapping() throws {
    guard let mapping = task?.pixelMapping, engine == nil else { return }
    endpoints[.teacher]?.pixelMapping = mapping
    try updateLocalModels { model, _ in model.path = try mappedModel(model.path, mapping) }
  }

  /// Imported answers, and a student that is trained further, need their own mapping.
  private func choosePixelMapping(
    for task: TaskSettings, on sample: FolderSample, after earlier: String?, _ reporter: Reporter
  ) throws -> PixelMapping {
    let ofEarlierRun = try earlier.map { try RunStore(reusing: $0).pixelMapping() }
    let ofStudent = try? TaskCard.read(inModel: models.student.path)?.card.pixelMapping
    let inherited = [ofEarlierRun, ofStudent].compactMap(\.self).first { $0 != .standard }
    let profiles = sample.profiles()
    let mapping = task.imageOptions.applied(
      to: inherited ?? PixelMapping(fitting: profiles.map(\.value)))
    var losses = MappingLosses(mapping)
    for (name, profile) in profiles { losses.add(profile, of: name) }
    if let summary = losses.summary { reporter.warning(summary + MappingLosses.remedy) }
    return mapping
  }

  /// A run without a task has images from many sources, which no single mapping would suit.
  private func warnOfUnsuitableImages(_ reporter: Reporter) {
    let sample = FolderSample(firstOf: data.images)
    var losses = MappingLosses(.standard)
    for (name, profile) in sample.profiles() { losses.add(profile, of: name) }
    if let summary = losses.summary {
      reporter.warning(summary + ". For a run without --prompt, convert such images to 8-bit RGB")
    } else if let blank = sample.blankMajority(.standard) {
      reporter.warning(blank.description)
    }
  }
}
