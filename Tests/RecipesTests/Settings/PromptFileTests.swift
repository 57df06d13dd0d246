import ComdOpenEndedRules
import ComdSettings
import Foundation
import TestSupport
import Testing

@Suite("A folder of prompts")
struct PromptTests {
  let folder: TemporaryFolder

  init() throws { folder = try TemporaryFolder() }

  /// Writes the given files, and returns settings that use this folder for their prompts.
  private func load(_ files: [String: String]) throws -> PromptSet {
    for (name, text) in files { try folder.write(name, text) }
    let settings = try RunSettings.parse(
      least + "prompts: .\n", file: folder.path("cluster.yaml"))
    return try settings.loadPrompts()
  }

  @Test("overrides the prompts for which it has a file, and keeps the others")
  func replaces() throws {
    let prompts = try load(["system.txt": "Be brief.\n", "README.md": "words"])
    #expect(prompts.system == "Be brief.")
    #expect(prompts.judge == (try PromptSet().judge))
  }

  @Test("with an empty system.txt gives models no system prompt")
  func emptyFile() throws {
    #expect(try load(["system.txt": ""]).system == "")
  }

  @Test("with an unknown file name suggests the nearest one")
  func unknownFile() {
    let error = #expect(throws: SettingsError.self) { try load(["judeg.txt": "x"]) }
    #expect(error?.problems.map(\.file) == [folder.path("judeg.txt")])
    guard case .unknownPrompt("judge.txt", _) = error?.problems.first?.kind else {
      Issue.record("\(String(describing: error))")
      return
    }
  }

  @Test("with a judge prompt that lacks the answers is rejected")
  func incomplete() {
    let error = #expect(throws: SettingsError.self) { try load(["judge.txt": "Judge {question}"]) }
    #expect(error?.problems.map(\.kind) == [.prompt(.missing(.firstAnswer, .judge))])
  }
}
