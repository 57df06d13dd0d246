import CommandLineTool

/// The commands are in a library, so that `comd-dev` can use them, too.
@main
enum Main {
  static func main() async { await runProgram(Comd.self) }
}
