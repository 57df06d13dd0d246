import ArgumentParser
import Comd
import Logging
import ComdSettings
import ComdWorkerRuntime

/// The exit codes of every command.
enum ExitStatus: Int32 {
  case done = 0
  /// The command failed; standard error explains what happened, where, and what to do.
  case failed = 1
  /// Invalid usage or settings.
  case usage = 2
  /// The coordinator rejected this worker; restarting it will not help.
  case refused = 3
  /// `comd status`: no coordinator is running, because the run finished, was stopped, aborted or
  /// crashed, or is still starting.
  case runFinished = 4
  case runStopped = 5
  case runCrashed = 6
  case runStarting = 7
  /// `comd status`: the run is on another host.
  case runElsewhere = 8
  /// Stopped by the user; rerunning the command resumes.
  case stopped = 130
}

/// Ends a command with an exit code that no `ComdError` has.
struct CommandExit: Error {
  var status: ExitStatus
  var message: String
}

/// Reports a command's outcome on the appropriate stream, and returns its exit code.
func report(
  _ error: any Error, of root: any ParsableCommand.Type, hiding secrets: ArgumentSecrets
) -> ExitStatus {
  func log(_ line: String, _ level: Logger.Level = .info) {
    CommandLineTool.log(secrets.cleaned(line), level)
  }
  switch error {
  case let error as CommandExit:
    let isFailure = ![.runFinished, .runStopped, .runStarting, .runElsewhere].contains(error.status)
    log("comd: \(error.message)", isFailure ? .error : .info)
    return error.status
  case let error as SettingsError, ComdError.invalidSettings(let error):
    // A problem in a file starts with its place, as a compiler's does.
    let lines = error.problems.map { ($0.file == nil ? "comd: " : "") + $0.text(settingSpelling) }
    log(lines.joined(separator: "\n"), .error)
    return .usage
  case let error as WorkerError where error.isRefusal:
    log("comd: \(error)", .error)
    return .refused
  default:
    break
  }
  // Help and version go to standard output.
  switch root.exitCode(for: error) {
  case .success:
    printFact(root.fullMessage(for: error))
    return .done
  case .validationFailure:
    log("comd: " + root.fullMessage(for: error).trimmingPrefix("Error: "), .error)
    return .usage
  case _:
    let error = ComdError(error)
    let status: ExitStatus =
      switch error {
      case .invalidInput, .invalidSettings: .usage
      case .stopped: .stopped
      case .unanswered, .failed: .failed
      }
    log("comd: \(error)", status == .stopped ? .info : .error)
    return status
  }
}
