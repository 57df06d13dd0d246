import Comd

extension TaintedRun {
  /// The error of the command with these arguments. It has the same command for a new folder.
  func exit(from arguments: [String]) -> CommandExit {
    let replaced = ["--dir", "--results-from"]
    var kept: [String] = []
    var remaining = arguments[...]
    while let argument = remaining.popFirst() {
      if replaced.contains(argument) {
        _ = remaining.popFirst()
      } else if !replaced.contains(where: { argument.hasPrefix($0 + "=") }) {
        kept.append(argument)
      }
    }
    let command = shellLine(["comd"] + kept + ["--dir", cleanFolder, "--results-from", folder])
    let hasSecrets = ArgumentSecrets(arguments).cleaned(command) != command
    let remark = hasSecrets ? "\nPut back the API key or the URL's secret, which is not shown." : ""
    return CommandExit(status: .failed, message: message(cleanRun: command) + remark)
  }
}
