import ComdCoordinatorRuntime
import ComdDistillation
import ComdDomain
import ComdSettings
import ComdTasks
import Logging

// What a plan means for the user: whether it can work, and what the run will do.
extension TaskPlanner {
  /// With fewer training images than this, a run warns.
  private static let fewTrainingImages = 100

  /// Fewer training steps than this are probably too few.
  private static let fewSteps = 20

  /// Says what the run will do, and warns if that is probably not enough.
  ///
  /// - Parameter previous: the split of the run that this one follows.
  func report(_ split: TaskSplit, after previous: TaskSplit?) {
    logPlan(split)
    // The student of `comd label` may be weak: the certificate makes up for it.
    if settings.isLabeling || split.validation.isEmpty { return }
    logLaterIterations(of: split)
    if let previous { logChanges(from: previous, to: split) }
    warnIfSmall(split, inheritsValidation: previous?.validation.isEmpty == false)
  }

  /// Warns if the validation set of `--results-from` had to be replaced.
  ///
  /// - Throws: `PreparationError` if the limit on requests does not cover the new one.
  func reportLostImages(of drawn: DrawnSplit, limit: Int, after history: TaskHistory) throws {
    guard let example = drawn.lost.first else { return }
    let problem =
      "\(drawn.lost.count) validation images of the earlier run, such as \(example), have been "
      + "deleted or changed. The others are no longer a random sample, so a new validation set is "
      + "drawn"
    let requests = try drawn.split.evaluation.count { try !history.isInherited($0.digest) }
    guard requests <= limit else {
      throw PreparationError.model(
        path: settings.data.images,
        what: "\(problem), which needs \(requests) new answers. Restore the images, or pass a "
          + "higher --max-teacher-requests and, for an endpoint, --teacher")
    }
    log.warning("\(problem)")
  }

  func reportLabelConflicts(of drawn: DrawnSplit) {
    guard let example = drawn.labelConflicts.first else { return }
    log.warning(
      """
      \(drawn.labelConflicts.count) labels are ignored, because a copy of their image has another \
      label; for example, \(example.name) is a copy of \(example.copy)
      """)
  }

  private func remedy(for split: TaskSplit) -> String {
    split.unused > 0 ? "raise --max-teacher-requests" : "add images"
  }

  private func arguments(for split: TaskSplit) -> TrainingArguments {
    settings.finetune.extended(to: settings.minSteps.finetune, samples: split.training.count)
  }

  /// The number of images that the iterations after the first will select.
  private func laterImages(of split: TaskSplit) -> Int {
    (split.perIteration ?? 0) * (settings.method.iterations - 1)
  }

  /// - Throws: `PreparationError` if the split leaves too little to learn from or to validate on.
  func requireUsable(_ split: TaskSplit, needsValidation: Bool) throws {
    let problem: String
    if needsValidation, split.validation.isEmpty, task.maxTeacherRequests == 0 {
      problem =
        "this student needs a validation set, which the earlier run lacks: pass "
        + "--max-teacher-requests and, for an endpoint, --teacher"
    } else if needsValidation, split.validation.isEmpty {
      problem =
        "no image can be used for validation"
        + (task.grouping == .folder ? ": --group-by folder needs several subfolders" : "")
    } else if task.grouping == .folder, task.definition.choices != nil, split.separatesLabels {
      problem =
        "no class of the validation set has a training image, because the folders are classes: "
        + "remove --group-by folder"
    } else if split.training.count < trainingExamplesMin {
      problem =
        "\(split.training.count) images for training are too few to learn from: "
        + remedy(for: split) + (split.candidates == nil ? "" : ", or lower --iterations")
    } else {
      return
    }
    throw PreparationError.model(path: settings.data.images, what: problem)
  }

  private func logPlan(_ split: TaskSplit) {
    let arguments = arguments(for: split)
    let steps = arguments.steps(samples: split.training.count)
    let stepsText = steps > 0 ? " (\(arguments.stopsEarly ? "up to " : "")\(steps) steps)" : ""
    var uses = ["\(split.training.count) images for training\(stepsText)"]
    if !split.validation.isEmpty { uses.append("\(split.validation.count) for validation") }
    if !split.labeled.isEmpty { uses.append("\(split.labeled.count) more to measure accuracy") }
    let start = settings.isLabeling ? "starting with" : "using"
    let requests =
      split.requests == 0
      ? "which takes no teacher requests" : "which takes up to \(split.requests) teacher requests"
    log.notice("\(start) \(uses.joined(separator: ", ")), \(requests)")
    if task.labels.isEmpty { return }
    let trainingLabels = split.training.count { $0.label != nil }
    let humanLabels = split.evaluation.count { $0.label?.isHuman == true }
    log.notice(
      "\(trainingLabels) labels are used for training, and \(humanLabels) to measure accuracy")
  }

  private func logLaterIterations(of split: TaskSplit) {
    let later = laterImages(of: split)
    if later == 0, settings.method.iterations > 1 {
      log.notice("there are no images to select from, so the run has only one iteration")
    }
    if split.unused > later {
      log.notice(
        "\(split.unused - later) more images are not used; raise --max-teacher-requests to use them"
      )
    }
  }

  private func logChanges(from previous: TaskSplit, to split: TaskSplit) {
    let before = previous.validation.count
    let kept = Set(previous.validation.map(\.digest)).intersection(split.validation.map(\.digest))
    if before > 0 {
      log.log(
        level: kept.count < before ? .warning : .notice,
        "\(kept.count) of the earlier run's \(before) validation images are kept")
    }
    func labeledImages(of split: TaskSplit) -> Set<Digest> {
      Set((split.evaluation + split.training).filter { $0.label != nil }.map(\.digest))
    }
    let lost = labeledImages(of: previous).subtracting(labeledImages(of: split)).count
    if lost > 0 {
      log.warning(
        "\(lost) labels of the earlier run are not used; --labels can be given several times")
    }
  }

  private func warnIfSmall(_ split: TaskSplit, inheritsValidation: Bool) {
    let training = split.training.count + laterImages(of: split)
    let steps = arguments(for: split).steps(samples: split.training.count)
    let classes = task.definition.choices?.names.count ?? 0
    if training < max(Self.fewTrainingImages, Verdict.examplesMin * classes) {
      log.warning(
        "\(training) training images are probably too few for this task: \(remedy(for: split))")
    } else if (1..<Self.fewSteps).contains(steps) {
      log.warning("\(steps) steps are probably too few: raise finetune.num_train_epochs")
    }
    let fallbackAgreement = Verdict.fallbackAgreement(forTarget: task.target)
    guard split.validation.count < ConfidenceRecord.imagesNeeded(for: fallbackAgreement) else {
      return
    }
    let count = split.validation.count
    let remedy = inheritsValidation ? "raise --validation-size" : remedy(for: split)
    if let size = settings.data.validationSize {
      // A size that the user has chosen needs no comment.
      if count < size { log.warning("only \(count) images can be used for validation: add images") }
    } else {
      log.warning("\(count) validation images give only a rough verdict: \(remedy)")
    }
  }
}
