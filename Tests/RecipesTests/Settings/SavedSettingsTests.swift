import ComdClients
import ComdMessages
import ComdSharedRules
import Foundation
import Testing

@testable import ComdSettings

@Suite("The settings that a run has saved")
struct SavedSettingsTests {
  private let release3 = "# Written by comd from the options of this run.\n"
  private let run = "models: { teacher: t, student: s }\ndata: { images: i }\n"

  @Test("keep a default that a later version changes, unless another value is given")
  func changedDefault() throws {
    func resolve(_ keys: String = "", default value: Int, keeping kept: ChosenDefaults) throws
      -> ResolvedSettings
    {
      let changed = Setting(
        "max_new_tokens.judge", .integer(1...999), in: .member(\.maxTokens.judge),
        default: .constant(value), help: "")
      let table = SettingsTable.all.map { $0.info.key == changed.key ? changed : $0 }
      var resolver = SettingsResolver(
        try GivenSettings(yaml: run + keys, file: "/a"), inputs: .unchecked,
        environment: RunEnvironment(), keeping: kept, table: table)
      return try resolver.resolveAll()
    }
    let started = try resolve(default: 10, keeping: ChosenDefaults())
    let kept = try JSONDecoder().decode(
      ChosenDefaults.self, from: JSONEncoder().encode(started.chosenDefaults))
    #expect(try resolve(default: 20, keeping: kept).settings == started.settings)
    let given = try resolve("max_new_tokens: { judge: 30 }", default: 20, keeping: kept)
    #expect(given.settings.maxTokens.judge == 30)
  }

  @Test("give no path, command or key to whoever resumes the run")
  func strangers() throws {
    let forms = SettingsTable.all.filter(\.keepsDefault).map(\.info.form)
    #expect(!forms.contains(.path) && !forms.contains(.paths))
    var kept = ChosenDefaults()
    kept.keep(.quoted("env:SECRET"), for: "models.teacher.api_key")
    kept.keep(.quoted("a program"), for: "filters.command")
    let text = "models: { teacher: { endpoint: 'http://a/v1', model: m } }\ndata: { images: i }"
    let settings = try GivenSettings(yaml: text, file: "/a")
      .resolve(inputs: .unchecked, keeping: kept).settings
    #expect(settings.endpoints[.teacher]?.key == nil && settings.filters.command == nil)
  }

  @Test("are read with today's keys if 3.0 has saved them, unlike a user's own file")
  func renamed() throws {
    let models = """
      models:
        teacher: { path: t }
        student: { encoder: ["facebook/dinov2-small:126", "google/siglip2-base-patch16-224:224"] }
      data: { images: i }

      """
    let old = """
      task: { prompt: p, choices: [a, b], max_teacher_requests: 70, teacher_resolution: 256 }
      method: { seed: 1 }
      finetune: { trainable: heads }
      """
    let new = """
      models: { teacher: { path: t, resolution: 256 } }
      data: { images: i }
      task: { prompt: p, choices: [a, b] }
      method: { max_teacher_requests: 70 }
      """
    let upgraded = try RunSettings.parse(release3 + models + old, file: "/a")
    #expect(try upgraded.changes(since: RunSettings.parse(new, file: "/a")).map(\.key) == [])
    #expect(throws: SettingsError.self) { try RunSettings.parse(models + old, file: "/a") }
  }

  @Test("of 3.0 keep single answers, and are refused if they have a choice that is gone")
  func method() throws {
    let settings = try RunSettings.parse(release3 + run + "method: { images: fresh }", file: "/a")
    #expect(settings.method.answersPerRequest == 1 && settings.finetune.adapters == nil)
    #expect(throws: SettingsError.self) {
      try RunSettings.parse(release3 + run + "method: { images: same }", file: "/a")
    }
  }
}
