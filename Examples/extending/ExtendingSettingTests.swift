import Foundation
import TestSupport
import Testing

@testable import ComdOpenEnded
@testable import ComdSettings

@Suite("The setting of docs/extending.md")
struct ExtendingSettingTests {
  private let table = ExtendedTable()

  private func settings(_ keys: String = "", flag: Bool? = nil) throws -> RunSettings {
    let text = "models: { teacher: t }\ndata: { images: i }\n" + keys
    var given = try GivenSettings(yaml: text, file: "/cluster.yaml", table: table.all)
    if let flag { given.add(flagValue: "\(flag)", for: table.usesConsensus.info) }
    var resolver = SettingsResolver(
      given, inputs: .unchecked, environment: RunEnvironment(), keeping: ChosenDefaults(),
      table: table.all)
    return try resolver.resolveAll().settings
  }

  @Test("chooses the recipe by its key or by its flag, which overrides the key")
  func choosesRecipe() throws {
    let key = "method: { consensus: true }"
    #expect(try table.recipe(for: settings()) is OpenEndedRecipe)
    #expect(try table.recipe(for: settings(key)) is ConsensusRecipe)
    #expect(try settings(flag: true) == settings(key))
    #expect(try settings(key, flag: false) == settings())
  }

  @Test("is validated, saved and pinned without further code")
  func derived() throws {
    let invalid = #expect(throws: SettingsError.self) { try settings("method: { consensus: 1 }") }
    #expect(invalid?.description.hasPrefix("/cluster.yaml:3: method.consensus: invalid") == true)
    #expect(throws: SettingsError.self) { try settings("task: { prompt: Why? }", flag: true) }

    let enabled = try settings(flag: true)
    #expect(enabled.configText(of: table.all).contains("\n  consensus: true\n"))
    #expect(try enabled.pinnedValues(of: table.all) != settings().pinnedValues(of: table.all))
  }

  @Test("has the declaration that the page shows")
  func page() throws {
    func text(_ path: String) throws -> String {
      try String(contentsOf: repository.appending(path: path), encoding: .utf8)
    }
    let example = try text("Examples/extending/ConsensusSetting.swift")
    let declaration = try #require(example.firstMatch(of: /(?s)let usesConsensus = .+?"\)\n/)).0
    #expect(
      try text("docs/extending.md").contains(declaration.replacing("\n", with: "\n+").dropLast()))
  }
}
