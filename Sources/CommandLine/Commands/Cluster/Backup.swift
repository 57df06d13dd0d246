import ArgumentParser
import Comd
import ComdSharedSteps
import ComdStore

struct Backup: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    abstract: "Back up a run, even while it is running, into a folder that can be resumed.",
    discussion: """
      The backup is a consistent snapshot that includes every result acknowledged so far.

      Example:
        comd backup --dir runs/first --to backups/first
        comd run --config cluster/cluster.yaml --dir backups/first --workers 2
      """)

  @OptionGroup var place: RunFolderOption
  @Option(name: .customLong("to"), help: "The destination folder; must not exist yet.")
  var target: String

  func run() async throws {
    let progress = terminal.progress("copying", unit: "files", total: nil)
    var files = 0
    try RunStore.backup(of: place.folder, to: target, format: .run) { done, _ in
      files = done
      progress.update(done)
    }
    progress.finish(files)
    log("backed up \(place.folder) to \(target)")
  }
}
