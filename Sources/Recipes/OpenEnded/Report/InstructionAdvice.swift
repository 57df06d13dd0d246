import ComdData
import ComdOpenEndedRules
import ComdSharedSteps
import Foundation

// What the user can do about a verdict on instructions.

extension InstructionVerdict {
  /// What the learning curve says about more answers.
  var trend: String? {
    if outcome == .worse || outcome == .unmeasured { return nil }
    return lossCurve?.sentence ?? extrapolation
  }

  private static let growing = "A new --dir with --results-from this run keeps these answers."

  /// What to try, the most useful first.
  package var advice: [String] { adviceOnForgetting + adviceOnOutcome }

  private var adviceOnForgetting: [String] {
    guard following?.lost.isEmpty == false else { return [] }
    let remedy =
      replayedAnswers == nil
      ? "add --set method.replay=true" : "add examples that ask for them, or lower --learning-rate"
    return ["If you need the forms of answer that it has lost, \(remedy). " + Self.growing]
  }

  private var adviceOnOutcome: [String] {
    switch outcome {
    case .improved, .moreSimilar:
      let isOpen = lossCurve.map { $0.trend != .flat } ?? false
      let more = "For more answers, add images and raise --max-teacher-requests. " + Self.growing
      let reading =
        "Read its answers in report.html. To have them scored, set a `models.judge` in a new --dir."
      let isUnread = outcome == .moreSimilar && sentences?.relativeScore == nil
      return (isUnread ? [reading] : []) + (isOpen ? [more] : []) + adviceOnWeakSkills
    case .worse:
      return []
    // With fewer questions, no judge would be enough.
    case .unmeasured where overall.questions >= Self.judgedSampleMin:
      return [
        "In a new --dir, ask for short answers, or use a higher --max-teacher-requests and a "
          + "teacher that can judge (or `models.judge`)."
      ]
    case .guessing:
      return [
        "Check in report.html that the teacher's answers depend on the image. If they do, try more "
          + "images and a higher --max-teacher-requests, or a higher --resolution, in a new --dir."
      ]
    case .unmeasured, .tooFewQuestions, .uncontrolled, .unchanged:
      return [
        "For a clearer result, add images and raise --max-teacher-requests, which gives more "
          + "training and validation questions. " + Self.growing
      ]
    }
  }

  /// Nil unless the agreement of several fine-tuned students leads up to the saved one.
  private var extrapolation: String? {
    guard sentences == nil, iteration == curve.count - 1, let saved = curve.last else { return nil }
    return agreementAfterDoubling(curve.dropFirst().map { ($0.requests, $0.agreement.value) }).map {
      doublingSentence("requests for training", from: saved.agreement.value, to: $0)
    }
  }

  /// Skills with the same remedy share a line.
  private var adviceOnWeakSkills: [String] {
    let byRemedy = Dictionary(grouping: weakSkills.map(\.name), by: Remedy.init)
    return Remedy.allCases.compactMap { remedy in
      byRemedy[remedy].map { names in
        let list = names.map(\.printableLine).joined(separator: ", ")
        return "It does not clearly beat the matched control at: \(list). \(remedy.text)"
      }
    }
  }
}

extension LossCurve {
  fileprivate var sentence: String {
    let change = String(format: "from %.2f to %.2f nats per token", earlierLoss, lastLoss)
    return switch trend {
    case .falling:
      "More answers would probably help: its loss on new answers was still falling (\(change))."
    case .flat:
      "More answers of this kind would probably help little: its loss on new answers had leveled "
        + "off (\(change))."
    case .unclear:
      "Its loss on new answers (\(change)) does not show whether more answers would help."
    }
  }
}

/// What has helped a skill in the trials of SmolVLM-256M.
private enum Remedy: CaseIterable {
  case moreImagesOrLargerStudent
  case higherResolution
  case spatial
  /// No trial has measured the skill.
  case unknown

  init(skill: String) {
    switch skill {
    case "presence", "recognition", "counting": self = .moreImagesOrLargerStudent
    case "reading": self = .higherResolution
    case "position", "size and shape": self = .spatial
    default: self = .unknown
    }
  }

  var text: String {
    switch self {
    case .moreImagesOrLargerStudent:
      "Such skills may improve with more images, and with a larger --student."
    case .higherResolution:
      "A higher --resolution helps the student to read small or dense text."
    case .spatial:
      "Neither more images nor a larger --student are likely to teach such skills."
    case .unknown: "Check in report.html that the teacher's answers to those depend on the image."
    }
  }
}
