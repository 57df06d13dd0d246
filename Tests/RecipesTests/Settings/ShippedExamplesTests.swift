import ComdMessages
import ComdOpenEndedRules
import ComdSettings
import ComdSharedRules
import Foundation
import TestSupport
import Testing

@Suite("A shipped example")
struct ShippedExamplesTests {
  @Test(
    "has settings and prompts that can be read",
    arguments: ["photographs.yaml", "real-small.yaml", "real-text.yaml", "shapes/cluster.yaml"])
  func example(_ name: String) throws {
    let file = repository.appending(path: "Examples/\(name)")
    let settings = try RunSettings.load(file: file.path, inputs: .unchecked)
    #expect(try GivenSettings(file: file.path).resolve(inputs: .unchecked).ineffective.isEmpty)
    let prompts = try settings.loadPrompts()
    let isWorld = settings.run == "shapes"
    // One uses the built-in prompts, and one has no images.
    let hasOwnPrompts = settings.run != "real-small"
    #expect((prompts != (try PromptSet(preset: settings.method.preset))) == hasOwnPrompts)
    #expect((settings.data.captions != nil) == (settings.run != "real-text"))
    #expect(settings.evaluate.count == 1)
    for model in [settings.models.teacher, settings.models.student] where isWorld {
      #expect(FileManager.default.fileExists(atPath: model.path + "/config.json"))
    }
  }

  @Test("has commands for workers", arguments: ["llama-server.yaml", "vllm-trl.yaml"])
  func engine(_ name: String) throws {
    let file = repository.appending(path: "Examples/engines/\(name)")
    let settings = try RunSettings.load(file: file.path, inputs: .unchecked)
    #expect(try GivenSettings(file: file.path).resolve(inputs: .unchecked).ineffective.isEmpty)
    #expect(settings.engine?.serve?.contains("{model}") == true)
    #expect(settings.isExternal(.teacher))
    #expect(settings.isExternal(.student) == (settings.engine?.train != nil))
  }

  @Test("in the repository's root is what `comd init --preset paper` writes")
  func template() throws {
    let file = repository.appending(path: "cluster.yaml")
    var given = GivenSettings()
    given.set("method.preset", to: "paper")
    let wanted = try given.template()
    #expect(
      try String(contentsOf: file, encoding: .utf8) == wanted,
      "write it anew: comd init --preset paper --dir NEW, then its cluster.yaml")
  }

  @Test("is covered by these tests")
  func all() throws {
    let examples = repository.appending(path: "Examples").path
    let names = try FileManager.default.subpathsOfDirectory(atPath: examples)
    #expect(
      names.filter { $0.hasSuffix(".yaml") }.sorted()
        == [
          "engines/llama-server.yaml", "engines/vllm-trl.yaml",
          "photographs.yaml", "real-small.yaml", "real-text.yaml", "shapes/cluster.yaml",
        ])
  }
}
