import ArgumentParser
import Comd
import ComdClients
import ComdSettings
import Foundation

/// The judge of `comd eval`. Its options take the same values as those of a teacher.
struct JudgeOptions: ParsableArguments {
  @Option(
    help: ArgumentHelp(
      "A model or an OpenAI-compatible URL that scores each reply beside its reference answer.",
      valueName: "model"))
  var judge: String?
  @Option(
    help: ArgumentHelp("The judge's name at the endpoint, if it has several.", valueName: "name"))
  var judgeModel: String?
  @Option(
    help: ArgumentHelp("The endpoint's API key, as env:NAME or file:PATH.", valueName: "source"))
  var judgeApiKey: String?
  @Option(
    help: ArgumentHelp(
      "The endpoint's prices for a million input and output tokens.", valueName: "in,out"))
  var judgePrice: String?
  @Option(
    help: ArgumentHelp("Extra fields for each request; null removes one.", valueName: "json"))
  var judgeExtraBody: String?
  @Option(
    help: ArgumentHelp(
      "The longer side of the judge's images, or `original` (default: 1024 for an endpoint).",
      valueName: "pixels"))
  var judgeResolution: String?
  @Option(
    help: ArgumentHelp(
      "The spending limit for the judge, over all reruns. It needs --judge-price.",
      valueName: "amount"))
  var budget: String?

  func validate() throws {
    if let judge, !Teacher(judge).isEndpoint { try requireModel("--judge", judge) }
    if judge == nil, judgeApiKey != nil || !values.isEmpty {
      throw ValidationError("--budget and the options that start with --judge- need --judge.")
    }
    do {
      try options.given.validateValues()
    } catch {
      throw ValidationError(aboutJudge(error.text(settingSpelling)) + ".")
    }
  }

  /// Nil without `--judge`.
  func make() throws -> NamedJudge? {
    guard let judge else { return nil }
    var model = options.teacher
    model.model = judge
    model.apiKey = judgeApiKey.map { KeySource(written: $0) ?? source(ofKey: $0) }
    return try NamedJudge(model)
  }

  /// The values that were given, by the teacher's flag for each.
  private var values: [String: String] {
    [
      "teacher-model": judgeModel, "teacher-price": judgePrice, "budget": budget,
      "teacher-extra-body": judgeExtraBody, "teacher-resolution": judgeResolution,
    ].compactMapValues(\.self)
  }

  private var options: RunOptions {
    var options = RunOptions()
    for setting in SettingsTable.flags {
      guard let text = setting.flag.flatMap({ values[$0.name] }) else { continue }
      options.given.add(flagValue: text, for: setting)
    }
    return options
  }

  /// Child processes do not inherit the variable; see `childEnvironment`.
  private func source(ofKey key: String) -> KeySource {
    let variable = "COMD_JUDGE_API_KEY"
    setenv(variable, key, 1)
    log("comd: `--judge-api-key env:NAME` keeps the key out of your shell's history")
    return .environment(variable)
  }
}
