import ArgumentParser
import Comd
import ComdSettings

/// The error for a command line that names an unknown command, with the most similar name; nil if
/// the command exists.
///
/// The parser would only report an unexpected argument, and not list the commands.
func unknownCommand(
  in arguments: [String], root: any ParsableCommand.Type
) -> ComdError? {
  var command = root
  for word in arguments {
    let subcommands = command.configuration.subcommands
    if subcommands.isEmpty || word.hasPrefix("-") || word == "help" { return nil }
    if let next = subcommands.first(where: { $0._commandName == word }) {
      command = next
      continue
    }
    let names = subcommands.map { $0._commandName }
    let guess = nearest(to: word, among: names).map { "; did you mean '\($0)'?" } ?? ";"
    return .invalidInput(
      "there is no command '\(word)'\(guess) there are: \(names.joined(separator: ", "))")
  }
  return nil
}
