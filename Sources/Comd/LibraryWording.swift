/// Translates messages from the vocabulary of the command line into that of the library.
///
/// Every module names an option by its flag, which is unambiguous, and so has one text for both
/// kinds of users. This only changes what is displayed: no decision depends on it.
enum LibraryWording {
  /// The property or parameter that corresponds to each flag.
  private static let swiftNames: [Substring: String] = [
    "agreement": "agreement",
    "allow-blank-images": "imageOptions.allowsBlankImages",
    "alpha": "imageOptions.alpha",
    "budget": "teacher.budget",
    "captions": "captions",
    "choices": "choices",
    "config": "config",
    "describe": "descriptions",
    "dir": "folder",
    "fallback": "fallback",
    "group-by": "grouping",
    "images": "images",
    "instructions": "instructions",
    "instructions-per-image": "instructionsPerImage",
    "iterations": "iterations",
    "labels": "labels",
    "learning-rate": "learningRate",
    "max-new-tokens": "maxNewTokens",
    "max-teacher-requests": "maxTeacherRequests",
    "no-calibration": "calibrates = false",
    "out": "output",
    "pixel-range": "imageOptions.pixelRange",
    "precision": "precision",
    "preset": "preset",
    "prompt": "prompt",
    "recall": "recall",
    "resolution": "resolution",
    "results-from": "resultsFrom",
    "schema": "schema",
    "student": "student",
    "target": "target",
    "teacher": "teacher",
    "teacher-answers": "answersFile",
    "teacher-api-key": "teacher.apiKey",
    "teacher-extra-body": "teacher.extraBody",
    "teacher-model": "teacher.servedModel",
    "teacher-price": "teacher.price",
    "teacher-resolution": "teacher.resolution",
    "threads": "threads",
    "validation-size": "validationSize",
  ]

  /// Replaces each flag with its name in Swift, and a rerun of the command with a repeated call.
  ///
  /// A quoted command, such as `comd model convert --out FOLDER`, stays as it is. A flag that the
  /// library has no option for is said to be the command line's.
  static func translate(_ message: String) -> String {
    guard message.contains("--") || message.contains("command") else { return message }
    let commandOrFlag = /`comd [^`]*`|(^|[\s(`])--([a-z][a-z-]*)(?![a-z-]| to `comd )/
    let withoutFlags = message.replacing(commandOrFlag) { match -> String in
      let (whole, before, flag) = match.output
      guard let before, let flag else { return String(whole) }
      let isQuoted = before == "`"
      guard let name = swiftNames[flag] else {
        return isQuoted ? String(whole) : "\(before)the command line's --\(flag)"
      }
      guard isQuoted else { return "\(before)`\(name)`" }
      let hasValue = message[match.range.upperBound...].hasPrefix(" ")
      return hasValue ? "`\(name):" : "`\(name)"
    }
    return withoutFlags.replacing(/rerun the (?:same )?command/, with: "repeat the call")
  }
}
