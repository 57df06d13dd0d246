public import Foundation

/// The environment of a process that this one starts: without keys, which would reach what a model
/// from elsewhere brings along.
///
/// - Parameters:
///   - commands: lines for the shell that the process will run. They may need any variable of the
///     user's, but one that has a key by its name only if they name it. Without commands, the
///     process is this program, and gets what it and the system's libraries read.
///   - keys: variables that have keys according to the settings.
///   - own: this process's variables.
public func childEnvironment(
  running commands: [String] = [], keys: Set<String> = [],
  from own: [String: String] = ProcessInfo.processInfo.environment
) -> [String: String] {
  own.filter { name, _ in
    if keys.contains(name) { return false }
    if commands.isEmpty { return isSystemVariable(name) && !hasKey(name) }
    return !hasKey(name)
      || commands.contains { $0.contains("$\(name)") || $0.contains("${\(name)") }
  }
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

/// As in `OPENAI_API_KEY`, `HF_TOKEN` and `PGPASSWORD`, but not in `TOKENIZERS_PARALLELISM`.
private func hasKey(_ name: String) -> Bool {
  name.uppercased().split(separator: "_").contains { part in
    ["KEY", "KEYS", "TOKEN", "SECRET", "PASSWORD", "PASSWD", "CREDENTIALS"].contains {
      part.hasSuffix($0)
    }
  }
}
