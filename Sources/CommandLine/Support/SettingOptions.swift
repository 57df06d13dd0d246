import ArgumentParser
import Comd
import ComdSettings

// How commands take the settings of a run: a config file, which flags and `--set` override.

/// `--set`.
struct AssignmentOptions: ParsableArguments {
  @Option(
    name: .customLong("set"),
    help: ArgumentHelp(
      "Set any key of docs/reference/settings.md, such as finetune.batch_size=8. Write a list or a "
        + "mapping as in YAML. May be repeated.", valueName: "key=value"))
  var assignments: [String] = []

  func validate() throws {
    guard assignments.allSatisfy({ $0.contains("=") && !$0.hasPrefix("=") }) else {
      throw ValidationError("--set takes a key and its value, such as finetune.batch_size=8.")
    }
  }

  func apply(to options: inout RunOptions) {
    for assignment in assignments {
      let key = assignment.prefix { $0 != "=" }
      options.set(String(key), to: String(assignment.dropFirst(key.count + 1)))
    }
  }
}

/// `--config` and `--set`.
struct ConfigOptions: ParsableArguments {
  @Option(
    help: "A config file with the run's settings. Flags override its keys.", completion: .file())
  var config: String?
  @OptionGroup var assignments: AssignmentOptions

  /// The config file's values, overridden by a command's flags and then by `--set`.
  func options(applying flags: (inout RunOptions) -> Void) throws -> RunOptions {
    var options = try config.map { try RunOptions(config: $0) } ?? RunOptions()
    flags(&options)
    assignments.apply(to: &options)
    return options
  }
}

/// The flags that `comd run` and `comd label` share.
struct SharedSettingFlags: ParsableArguments {
  @OptionGroup(title: "Teacher and task") var inputs: SettingFlags<FlagGroups.Inputs>
  @OptionGroup(title: "Teacher and task") var task: TaskOptions
  @OptionGroup(title: "Requests and validation") var plan: SettingFlags<FlagGroups.Plan>
  @OptionGroup(title: "Teacher at an endpoint") var endpoint: EndpointOptions
  @OptionGroup(title: "Student") var student: SettingFlags<FlagGroups.Student>
  @OptionGroup(title: "Images and answers") var answering: AnsweringOptions

  func apply(to options: inout RunOptions) {
    inputs.apply(to: &options)
    task.apply(to: &options)
    plan.apply(to: &options)
    endpoint.apply(to: &options)
    student.apply(to: &options)
    answering.apply(to: &options)
  }
}

/// The flags of all settings.
struct AllSettingFlags: ParsableArguments {
  @OptionGroup var shared: SharedSettingFlags
  @OptionGroup(title: "Requests and validation") var verdict: SettingFlags<FlagGroups.Verdict>
  @OptionGroup(title: "Open-ended instructions") var instructions:
    SettingFlags<FlagGroups.Instructions>

  func apply(to options: inout RunOptions) {
    shared.apply(to: &options)
    verdict.apply(to: &options)
    instructions.apply(to: &options)
  }
}

/// The settings of a command that takes the flags of `comd run` without repeating their help.
struct SettingOptions: ParsableArguments {
  static let discussion = "This command also takes the flags with which `comd run` sets keys."

  @OptionGroup var file: ConfigOptions
  @OptionGroup(visibility: .hidden) var flags: AllSettingFlags

  func options() throws -> RunOptions { try file.options(applying: flags.apply) }
}
