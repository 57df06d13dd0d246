public import Foundation

/// The environment for a child process, with API keys removed so that code shipped with a
/// third-party model cannot read them.
///
/// - Parameters:
///   - commands: the shell commands that the process will run. They inherit all of the user's
///     variables, but one whose name suggests a secret only if they mention it. Without commands,
///     the child is this program, and gets only the variables that it and the system libraries
///     read.
///   - keys: variables that hold API keys according to the settings.
///   - own: this process's variables.
public func childEnvironment(
  running commands: [String] = [], keys: Set<String> = [],
  from own: [String: String] = ProcessInfo.processInfo.environment
) -> [String: String] {
  let mentioned = commands.flatMap { $0.matches(of: /\$\{?(\w+)/).map { String($0.1) } }
  return own.filter { name, _ in
    if keys.contains(name) { return false }
    if commands.isEmpty { return isSystemVariable(name) && !suggestsSecret(name) }
    return !suggestsSecret(name) || mentioned.contains(name)
  }
}

/// The environment for the PyTorch engine, and for a worker that starts it. Python and CUDA read
/// many variables, so it has all that are not secret.
public func pythonEnvironment(keys: Set<String> = []) -> [String: String] {
  childEnvironment(running: ["python"], keys: keys)
}

private func isSystemVariable(_ name: String) -> Bool {
  [
    "PATH", "HOME", "USER", "LOGNAME", "SHELL", "TMPDIR", "TZ", "LANG", "TERM", "COLUMNS", "LINES",
    "NO_COLOR",
  ].contains(name)
    || ["LC_", "LD_", "XDG_", "COMD_", "SWIFT_", "OPENBLAS_", "OMP_", "MALLOC_", "GLIBC_"].contains
    {
      name.hasPrefix($0)
    }
}
