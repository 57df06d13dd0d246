import ComdCoordinatorRuntime
import ComdMessages
import ComdPlatform
import ComdSettings
import ComdSharedSteps
import ComdStore
import Foundation

/// A run has used unverified results of a faulty worker, so it cannot continue. A new run can reuse
/// its other results.
package struct TaintedRun: Error, CustomStringConvertible {
  package let folder: String
  /// The faulty workers by name, each with the evidence against it.
  let workers: [(name: String, evidence: String)]
  /// The keys folder of the cluster; nil if the workers are on this machine.
  let clusterKeys: String?
  /// The file of instructions, if the workers have written them.
  let generatedInstructions: String?

  package var description: String {
    message(
      cleanRun: "the same command with another --dir and `--results-from \(shellWord(folder))`")
  }

  /// A folder beside this run's that does not exist yet.
  package var cleanFolder: String {
    let base = folder.replacing(/\/+$/, with: "")
    let isRelativeName = [".", ".."].contains(base.split(separator: "/").last ?? ".")
    let stem = (isRelativeName ? URL(filePath: base).standardizedFileURL.path : base) + "-clean"
    var candidate = stem
    var number = 1
    while FileManager.default.fileExists(atPath: candidate) {
      number += 1
      candidate = "\(stem)-\(number)"
    }
    return candidate
  }

  /// - Parameter cleanRun: the command that starts the new run.
  package func message(cleanRun: String) -> String {
    var commands: [String] = []
    if let clusterKeys {
      commands += workers.map { shellLine(["comd", "revoke", $0.name, "--keys", clusterKeys]) }
    }
    if let file = generatedInstructions {
      commands.append(shellLine(["mv", file, file + ".tainted"]))
    }
    let machine = clusterKeys == nil ? "this machine" : "the worker's machine"
    return workers.map { $0.evidence + ". " }.joined()
      + "The run in \(folder) has already used unverified results of that worker, so it cannot "
      + "continue. Those results have been removed, and all others are kept. Test the memory of "
      + "\(machine). To start a clean run that reuses the remaining results, run:"
      + (commands + [cleanRun]).map { "\n  " + $0 }.joined()
  }
}

/// These words as a command that a POSIX shell splits into the same words.
package func shellLine(_ words: [String]) -> String {
  words.map(shellWord).joined(separator: " ")
}

extension Run {
  /// Runs a coordinator, unless the run is tainted.
  ///
  /// - Parameter clusterKeys: nil if the workers are on this machine.
  /// - Throws: `TaintedRun` if the run is tainted or becomes so, in the place of any other error.
  func unlessTainted<Value>(clusterKeys: String?, _ coordinate: () async throws -> Value)
    async throws -> Value
  {
    if let tainted = taint(clusterKeys: clusterKeys) { throw tainted }
    do {
      return try await coordinate()
    } catch {
      throw taint(clusterKeys: clusterKeys) ?? error
    }
  }

  /// Nil also if the store is missing or damaged, which the coordinator reports.
  private func taint(clusterKeys: String?) -> TaintedRun? {
    guard let store = try? RunStore(reading: folder), let names = try? store.taintingWorkers(),
      !names.isEmpty
    else { return nil }
    let evidence = (try? store.faultyWorkers()) ?? [:]
    let instructions = settings.data.instructions
    let haveWorkersWritten =
      settings.endpoints[.teacher] == nil && (try? store.fact(Fact.firstInstructions)) != nil
      && FileManager.default.fileExists(atPath: instructions)
    return TaintedRun(
      folder: folder, workers: names.map { ($0, evidence[$0] ?? "\($0) is faulty") },
      clusterKeys: clusterKeys, generatedInstructions: haveWorkersWritten ? instructions : nil)
  }
}
