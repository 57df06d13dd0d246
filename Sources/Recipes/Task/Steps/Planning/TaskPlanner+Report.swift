import ComdCoordinatorRuntime
import ComdMessages
import ComdSettings
import ComdSharedRules
import ComdSharedSteps
import ComdTaskRules
import Logging

// What a plan means for the user: whether it can work, and what the run will do.
extension TaskPlanner {
  /// With fewer training images than this, a run warns.
  private static let fewTrainingImages = 100

  /// Fewer training steps than this are probably too few.
  private static let fewSteps = 20

  /// Says what the run will do, and warns if that is probably not enough.
  func report(_ split: TaskSplit) {
    logPlan(split)
    if !parameters.printsVerdict || split.validation.isEmpty { return }
    logLaterIterations(of: split)
    warnIfSmall(split)
  }

  /// Says what the answers from `--results-from` are worth to this run.
  ///
  /// - Throws: `PreparationError` if they and the limit leave too few validation images.
  func reportImportedAnswers(of request: SplitRequest, in drawn: DrawnSplit) throws {
    if request.answered.isEmpty {
      log.warning(
        """
        none of the imported answers can be used, because the teacher, the prompt, the classes or \
        the images differ
        """)
      return
    }
    let answers = Set(request.answered.values).count
    log.notice("\(answers) images have an imported answer, which counts toward the request limit")

    let size = drawn.split.validation.count
    let unanswered = drawn.split.validation.count { request.answered[$0.name] == nil }
    let reason = "the validation set is a random sample of the folder as it is now"
    if drawn.unaffordableValidation > 0 {
      let problem =
        "\(reason), and only its first \(size) of \(size + drawn.unaffordableValidation) images "
        + "can be answered within the request limit. Raise --max-teacher-requests, or use the "
        + "images, the seed and the --group-by of the other run"
      guard size >= Verdict.validationMin else {
        throw PreparationError.model(path: settings.data.images, what: problem)
      }
      log.warning("\(problem)")
    } else if unanswered > 0 {
      log.notice("\(reason), and \(unanswered) of its images need a new answer")
    }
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
    settings.fineTuning(samples: split.training.count)
  }

  /// The number of images that the iterations after the first will select.
  private func laterImages(of split: TaskSplit) -> Int {
    (split.perIteration ?? 0) * (settings.method.iterations - 1)
  }

  /// - Throws: `PreparationError` if the split leaves too little to learn from or to validate on.
  func requireUsable(_ split: TaskSplit, needsValidation: Bool) throws {
    let problem: String
    if needsValidation, split.validation.isEmpty, settings.method.maxTeacherRequests == 0 {
      problem = "the teacher has to answer a validation set: raise --max-teacher-requests"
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
    let bound = arguments.stopsEarly ? "up to " : ""
    let stepsText = settings.classifier == nil ? " (\(bound)\(steps) steps)" : ""
    var uses = ["\(split.training.count) images for training\(stepsText)"]
    if !split.validation.isEmpty { uses.append("\(split.validation.count) for validation") }
    if !split.labeled.isEmpty { uses.append("\(split.labeled.count) more to measure accuracy") }
    let start = parameters.hasFixedSize ? "using" : "starting with"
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

  private func warnIfSmall(_ split: TaskSplit) {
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
    if let size = settings.data.validationSize {
      // A size that the user has chosen needs no comment.
      if count < size { log.warning("only \(count) images can be used for validation: add images") }
    } else {
      log.warning("\(count) validation images give only a rough verdict: \(remedy(for: split))")
    }
  }
}
