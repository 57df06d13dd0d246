public import ArgumentParser
import ComdOpenEndedRules
import ComdSharedRules

extension PromptRole: ExpressibleByArgument {}
extension MethodPreset: ExpressibleByArgument {}

struct Prompts: ParsableCommand {
  static let configuration = CommandConfiguration(
    abstract: "Print the built-in prompts of an open-ended run.",
    discussion: """
      Without a name, it prints all of them, each below its file name. To change a prompt, save it \
      under that name, edit it, and give its folder to the setting `prompts`.

      Example:
        comd prompts
        comd prompts conversation > prompts/conversation.txt
      """)

  @Argument(help: "The prompt to print.")
  var name: PromptRole?
  @Option(help: "The preset whose prompts are printed.")
  var preset = MethodPreset.standard

  func run() {
    if let name { return printFact(defaultPrompt(name, preset: preset)) }
    let all = PromptRole.allCases.map { "# \($0.fileName)\n" + defaultPrompt($0, preset: preset) }
    printFact(all.joined(separator: "\n\n"))
  }
}
