package import ArgumentParser
import CComdOpenFiles
import Comd
import ComdBlobStore
import ComdCoordinatorRuntime
import Foundation

/// The root command. Each subcommand has a file of its own under `Commands`.
package struct RootCommand: AsyncParsableCommand {
  package static let configuration = CommandConfiguration(
    commandName: "comd",
    abstract: "Distill a large vision-language model (VLM) into a small, fast one for your task.",
    discussion: """
      The large model is the teacher, and the small model that learns from its answers is the \
      student.

      Train a student for one task, and learn whether you can trust it:
        comd run --teacher URL --images photos --prompt "Material?" \\
          --choices glass,paper

      Label a folder with few requests, and certify the agreement with the teacher:
        comd label --teacher URL --images photos --prompt "Material?" \\
          --choices glass,paper --out labels.jsonl

      Train a student that answers any question about your kind of images:
        comd run --teacher URL --images photos

      Run competitive distillation, with a judge and an augmentor, on one machine or many:
        comd init --dir cluster --workers 2
        comd run --config cluster/cluster.yaml --workers 2 --iterations 3

      Exit codes: 0 success; 1 failure; 2 invalid usage or config; 3 the coordinator rejected \
      this worker; 130 interrupted (rerun the command to resume).
      """,
    version: "comd " + comdVersion,
    groupedSubcommands: [
      CommandGroup(
        name: "Run",
        subcommands: [
          Init.self, RunCommand.self, Label.self, ReviewCommand.self, Report.self,
          ShowInstruction.self, Prompts.self,
        ]),
      CommandGroup(name: "Cluster", subcommands: [Coordinate.self, Work.self]),
      CommandGroup(
        name: "Monitoring and control",
        subcommands: [
          Status.self, ShowDashboard.self, Explain.self, Pause.self, Resume.self, Drain.self,
          Revoke.self, Admit.self,
          Backup.self,
        ]),
      CommandGroup(
        name: "Model and data",
        subcommands: [
          ModelCommand.self, Generate.self, Predict.self, Serve.self,
          Export.self, DataCommand.self, Evaluate.self,
          ShapesCommand.self,
        ]),
    ])

  package init() {}
}

/// Runs this process's command line, then exits.
///
/// The settings of the whole process are made here, because the library must not change its host's.
package func runProgram(_ root: any ParsableCommand.Type) async {
  leaveNoMemoryBehind()
  endAtOnceWhenAborted()
  co_raise_open_files()
  restrictUmaskOnClaim()
  ArgumentSecrets.hideFromProcessList()
  exit(await execute(Array(CommandLine.arguments.dropFirst()), root: root).rawValue)
}

/// Parses and runs one command line.
func execute(_ arguments: [String], root: any ParsableCommand.Type = RootCommand.self) async
  -> ExitStatus
{
  do {
    defer { liveLine.clear() }
    if let problem = unknownCommand(in: arguments, root: root) { throw problem }
    var command = try root.parseAsRoot(withPathsResolved(arguments))
    if var command = command as? any AsyncParsableCommand {
      try await command.run()
    } else {
      try command.run()
    }
    return .done
  } catch {
    let error = (error as? TaintedRun)?.exit(from: arguments) ?? error
    return report(error, of: root, hiding: ArgumentSecrets(arguments))
  }
}
