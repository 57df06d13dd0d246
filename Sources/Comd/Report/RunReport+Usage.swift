import ComdClients
import ComdCoordinatorRuntime
import ComdMessages
import ComdSettings
import ComdSharedRules
package import ComdSharedSteps
package import ComdStore
import Foundation

// `comd review` sends requests after the coordinator has written its last report.

/// Brings `report.json` and `report.html` of a finished run up to date with its ledger.
///
/// A failure is only a warning, so that it can be deferred, and hides no other error.
func refreshReport(of store: RunStore, _ reporter: Reporter) {
  do {
    var report = try RunReport(runFolder: store.folder)
    try report.updateUsage(from: store)
    try report.save(in: store.folder)
  } catch {
    reporter.warning("the report of \(store.folder) lacks the latest requests: \(error)")
  }
}

extension RunReport {
  /// Takes the teacher's requests, tokens and cost from the ledger of a task's run.
  package mutating func updateUsage(from store: RunStore) throws {
    guard verdict != nil, let usage = try store.ledger.totals()[.teacher]?.usage else { return }
    let role = ModelRole.teacher.rawValue
    let earlier = tokens?.first { $0.role == role }
    let teacher = ServerTokens(
      role: role, model: earlier?.model, requests: usage.requests,
      promptTokens: usage.promptTokens, replyTokens: usage.replyTokens,
      cost: try SpendingLimits(of: store).price?.cost(of: usage))
    tokens = (tokens ?? []).filter { $0.role != role } + [teacher]
  }

  /// Replaces `report.json` and `report.html` in a run's folder.
  func save(in runFolder: String) throws {
    try write(RunReport.encoder().encode(self), toFile: RunFolder(path: runFolder).report)
    try writeReportPage(self, runFolder: runFolder, toFile: runFolder + "/report.html")
  }
}
