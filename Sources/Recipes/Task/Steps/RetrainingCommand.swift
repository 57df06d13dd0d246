import ComdPlatform
import Foundation

/// The command that trains another student on a run's answers, and sends the teacher no request.
/// It ends with the new run's folder, and further options may follow.
package func retrainingCommand(after runFolder: String) -> String {
  let folder = runFolder.replacing(/\/+$/, with: "")
  let config = shellWord(folder + "/cluster.yaml")
  return "comd run --config \(config) --results-from \(shellWord(folder)) "
    + "--max-teacher-requests 0 --dir \(shellWord(folder + "-next"))"
}
