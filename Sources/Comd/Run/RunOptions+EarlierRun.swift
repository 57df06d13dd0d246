import ComdDistillation
import ComdDomain
import ComdLocations
import ComdRecipes
import ComdSettings
import ComdTasks
import ComdTransformer
import Foundation

// `--results-from` without `--teacher` or `--images`: the new run keeps the earlier one's options.

extension RunOptions {
  /// The settings of an earlier task's run, with the images and the teacher of these options.
  ///
  /// The run may be a stranger's, so its file decides neither what listens nor who gets a request
  /// or a key.
  func inheritedSettings(of run: String, _ reporter: Reporter) throws -> RunSettings {
    let namesTask = prompt != nil || schema != nil || !(choices ?? []).isEmpty
    let namesData = instructions != nil || instructionsPerImage != nil || captions != nil
    if namesTask || namesData || preset != nil {
      throw ComdError.invalidInput(
        "the task is that of \(run): for another one, also pass --teacher and --images")
    }
    guard var settings = try Self.savedSettings(of: run, reporter), var task = settings.task else {
      throw ComdError.invalidInput(
        "\(run) was not started with --prompt, so it has no options to keep: pass --config, or "
          + "--teacher and --images")
    }

    let exists = FileManager.default.fileExists(atPath:)
    for path in task.labels where !exists(path) {
      reporter.warning("\(path), which had labels for \(run), is gone")
    }
    task.labels = task.labels.filter(exists)
    let keepsResolution = student == nil && resolution == nil
    if keepsResolution, hadShrunkStudent(settings, reporter) {
      reporter.warning(
        "\(run) shrank its student to a resolution of \(task.resolution), which comd no longer "
          + "does; this run chooses the resolution by measurement")
      task.resolution = .auto
    }
    settings.task = task
    settings.coordinator = CoordinatorSettings()
    // The earlier run's validation set is kept, whatever its size.
    settings.data.validationSize = nil
    if settings.isLabeling, goal == .student, maxTeacherRequests ?? 0 > 0 {
      // The many small iterations of labeling do not suit a run with a verdict. A run without
      // requests keeps them, because only active learning works without a validation set.
      settings.method.iterations = 1
      settings.method.selection = .random
    }

    var keptPaths = task.labels
    if images.isEmpty {
      keptPaths.insert(settings.data.images, at: 0)
    } else {
      settings.data.images = absolutePath(images)
    }
    if !keptPaths.isEmpty {
      reporter.info("as in \(run), reading \(keptPaths.joined(separator: ", "))")
    }
    try replaceTeacher(in: &settings, for: task.definition)
    return settings
  }

  /// Nil if the run has no config file, or one that options cannot have written.
  private static func savedSettings(of run: String, _ reporter: Reporter) throws -> RunSettings? {
    let file = run + "/cluster.yaml"
    guard FileManager.default.fileExists(atPath: file) else { return nil }
    let settings = try RunSettings.load(file: file, origin: .earlierRun) {
      reporter.warning("\($0)")
    }
    // The settings are saved again in their redacted form, which would lose commands and secrets.
    return settings.omittedFromRedacted.isEmpty ? settings : nil
  }

  /// Whether these settings of comd 2.0 give a vision-language model less than one tile.
  private func hadShrunkStudent(_ settings: RunSettings, _ reporter: Reporter) -> Bool {
    // A student that cannot be read is reported when the models are resolved.
    guard settings.classifier == nil, let side = settings.task?.resolution.side,
      let path = try? ModelSource.path(of: settings.models.student.path, weights: false, reporter),
      let tileSide = try? ModelOutline(path).tileSide
    else { return false }
    return side < tileSide
  }

  /// Uses the teacher of these options if they have one. Otherwise the earlier teacher stays, but
  /// an endpoint loses its API key and gets no requests.
  private func replaceTeacher(in settings: inout RunSettings, for task: ImageTask) throws {
    if teacher.isHuman {
      settings.models.teacher = .endpoint
      settings.endpoints[.teacher] = try teacher.endpointInRun(of: task)
      return
    }
    if settings.hasHumanTeacher {
      if teacher == Teacher("") { return }
      settings.endpoints = [:]
    }
    let earlier = settings.endpoints[.teacher]
    // A resolution alone does not name another teacher.
    var named = teacher
    named.resolution = nil
    let namesTeacher = named != Teacher("")

    var endpoint: EndpointSettings?
    if namesTeacher {
      try named.keepServedModel(earlier?.model)
      endpoint = try named.endpoint(for: task)
      settings.models.teacher = endpoint == nil ? .teacher(named: named.model) : .endpoint
    } else if earlier != nil, let maxTeacherRequests, maxTeacherRequests > 0 {
      throw ComdError.invalidInput("to send new requests to an endpoint, name it with --teacher")
    } else {
      endpoint = earlier
      endpoint?.key = nil
    }

    if let resolution = teacher.resolution {
      endpoint?.imageSide = resolution.teacherSide(for: task)
    } else if let earlier {
      endpoint?.imageSide = earlier.imageSide
    }
    settings.endpoints = [:]
    settings.endpoints[.teacher] = endpoint
  }
}
