import ComdCoordinatorRuntime
import ComdDomain
import Foundation
import ComdRecipes
import ComdStore
import ComdTasks

/// The folder `label` of a run, in which labeling keeps its progress once the student is trained.
///
/// | file | contents |
/// |---|---|
/// | `student.jsonl` | the student's answer about each image: see `StudentLines` |
/// | `history.plist` | the rounds and the evidence so far: see `CertificationHistory` |
/// | `asked.jsonl`, `teacher.jsonl` | the images that the teacher has got: see `AskedImages` |
/// | `summary.json` | the last call's `LabelSummary` |
struct LabelFolder: Sendable {
  let path: String

  init(ofRun runFolder: String) { path = runFolder + "/label" }

  var studentAnswers: String { path + "/student.jsonl" }

  private var historyFile: String { path + "/history.plist" }

  private var summaryFile: String { path + "/summary.json" }

  /// The history that was saved last, or an empty one.
  func readHistory() throws -> CertificationHistory {
    try requireRegularOrAbsent("the run", historyFile)
    guard FileManager.default.fileExists(atPath: historyFile) else { return CertificationHistory() }
    do {
      return try CertificationHistory(decoding: Data(contentsOf: URL(filePath: historyFile)))
    } catch {
      throw ComdError.failed(
        "\(historyFile) is damaged. Delete it to draw a new random sample, whose certificates have "
          + "a risk of their own, like those of a new run")
    }
  }

  func saveHistory(_ history: CertificationHistory) throws {
    try write(history.encoded(), toFile: historyFile)
  }

  func saveSummary(_ summary: LabelSummary) throws {
    try write(RunReport.encoder().encode(summary), toFile: summaryFile)
  }

  /// Nil if no call has finished, or if the file is not as comd has written it.
  func readSummary() -> LabelSummary? {
    var check = NumberCheck()
    guard (try? requireRegularOrAbsent("the run", summaryFile)) != nil,
      let summary = RunReport.decoder().decode(LabelSummary.self, fromFile: summaryFile),
      check.firstInvalid(in: summary, named: "the summary") == nil
    else { return nil }
    return summary
  }
}
