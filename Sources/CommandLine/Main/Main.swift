import CommandLineTool

/// The entry point. The commands are in a library, so that `comd-dev` can reuse them.
@main
enum Main {
  static func main() async { await runProgram(RootCommand.self) }
}
