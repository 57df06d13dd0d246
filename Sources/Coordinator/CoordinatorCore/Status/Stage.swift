import ComdMessages

/// A part of a phase that has its own progress bar, such as one list of requests.
///
/// Its total is known when it begins, so its bar never moves backward.
public struct Stage: Codable, Hashable, Sendable {
  /// What the run is doing, in the user's words, such as `Asking the teacher`.
  public var title: String
  /// What `done` and `total` count, in the plural, such as `images`.
  public var unit: String
  public var done = 0
  /// Zero if the work cannot be counted.
  public var total = 0
  /// Whether the phase has little left to do after this stage.
  public var endsPhase: Bool

  public init(_ title: String, unit: String = "requests", endsPhase: Bool = true) {
    self.title = title
    self.unit = unit
    self.endsPhase = endsPhase
  }
}

extension StatusReport {
  /// The stage to display. If training may stop early, each epoch is a stage, because their number
  /// is not known.
  public var progress: Stage {
    var shown = stage ?? Stage(phaseTitle(phase))
    guard let training = activeTraining else {
      // Work that no recipe describes, such as that of `comd predict`, is counted in requests.
      if stage == nil {
        shown.done = jobs.done
        shown.total = jobs.done + jobs.waiting + jobs.leased
      }
      return shown
    }
    shown.unit = "steps"
    shown.done = training.steps
    shown.total = training.stepsTotal
    guard let size = training.epochSteps, size > 0 else { return shown }
    let epoch = max(0, min(training.steps, training.stepsTotal - 1)) / size
    shown.title += ", epoch \(epoch + 1)"
    shown.done -= epoch * size
    shown.total = size
    return shown
  }

  /// Seconds until `progress` is complete, at the current rate.
  public var stageSecondsLeft: Double? {
    guard let training = activeTraining else { return etaSeconds }
    let stepsOfStage = progress.total - progress.done
    let stepsOfPhase = max(1, training.stepsTotal - training.steps)
    return etaSeconds.map { $0 * Double(stepsOfStage) / Double(stepsOfPhase) }
  }

  /// What the current rate says about the rest of the phase.
  public var phaseRest: RemainingTime.PhaseRest {
    guard let training = activeTraining else {
      let hasNoJobs = stage != nil && jobs.waiting + jobs.leased == 0
      guard let seconds = hasNoJobs ? 0 : etaSeconds else { return .atLeast(0) }
      // The rate of the first few results says more about loading the model than about the others.
      let isWarmingUp = stage.map { $0.done < min(16, $0.total / 10) } ?? false
      if isWarmingUp, !hasNoJobs { return .atLeast(0) }
      return progress.endsPhase ? .measured(seconds) : .atLeast(seconds)
    }
    // The first epoch also computes the images' features, so it says little about the others.
    let isFirstEpoch = training.steps <= training.epochSteps ?? 0
    guard let etaSeconds, !isFirstEpoch else { return .atLeast(stageSecondsLeft ?? 0) }
    return .measured(etaSeconds)
  }

  private var activeTraining: Training? {
    guard let training else { return nil }
    return training.steps < training.stepsTotal || jobs.waiting + jobs.leased == 0 ? training : nil
  }
}
