import ComdLocations
import Foundation

/// The command that trains another student on a run's answers, and sends the teacher no request.
/// It ends with the new run's folder, and further options may follow.
package func retrainingCommand(after runFolder: String) -> String {
  let folder = runFolder.replacing(/\/+$/, with: "")
  // Only a run that was started with options saves a config file.
  let saved = folder + "/cluster.yaml"
  let config = FileManager.default.fileExists(atPath: saved) ? shellWord(saved) : "YOUR_CONFIG"
  return "comd run --config \(config) --results-from \(shellWord(folder)) "
    + "--max-teacher-requests 0 --dir \(shellWord(folder + "-next"))"
}
