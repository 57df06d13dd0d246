import ArgumentParser
import TestSupport
import Testing

@testable import Comd
@testable import CommandLineTool

extension SettingsFromOptions {
  /// - Returns: the path of the config file.
  func save(in folder: String) throws -> String {
    _ = try options.save(as: folder + "/cluster.yaml", in: folder, Reporter { _ in })
    return folder + "/cluster.yaml"
  }
}

@Suite("comd run")
struct RunCommandTests {
  @Test("with a config file refuses every option that it would otherwise ignore")
  func ignoredOptions() async throws {
    let folder = try TemporaryFolder()
    let file = try folder.write("a.yaml", "")
    let help = RunCommand.helpMessage(columns: 200)
    let section = try #require(help.firstMatch(of: /(?s)TEACHER AND TASK:\n(.+)\nOPTIONS:/)).1
    let options = section.matches(of: /(?m)^  (--[a-z-]+)(?:\/(--[a-z-]+))?(?: <([^>]+)>)?/)
    #expect(options.count >= 20)
    let values = [
      "count": "50", "max-new-tokens": "5", "in,out": "1,2", "rule": "margin", "amount": "2",
      "pixels": "8", "rate": "0.1", "seed": "2", "source": "env:HOME", "fraction": "0.9",
      "low-high": "0-4095", "class=text": "a=b",
    ]
    for option in options {
      var words = [String(option.2 ?? option.1)]
      if let name = option.3 { words.append(values[String(name)] ?? file) }
      if option.1 == "--instructions-per-image" { words[1] = "3" }
      if option.1 == "--group-by" { words[1] = "folder" }
      if option.1 == "--preset" { words[1] = "paper" }
      if option.1 == "--alpha" { words[1] = "ignore" }
      let command = try RunCommand.parse(["--config", file, "--dir", folder.path("run")] + words)
      let error = await #expect(throws: ComdError.self, "\(words)") {
        try await command.run()
      }
      #expect(error?.description.contains("cannot be combined") == true, "\(words)")
    }
  }
}
