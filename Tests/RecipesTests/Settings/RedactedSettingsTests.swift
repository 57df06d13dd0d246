import ComdClients
import Foundation
import TestSupport
import Testing

@testable import ComdMessages
@testable import ComdSettings

@Suite("Redacted settings")
struct RedactedSettingsTests {
  private func read(_ text: String) throws -> RunSettings {
    try RunSettings.parse(text, file: "/there/cluster.yaml")
  }

  private static let all = """
    run: all
    models:
      teacher: { endpoint: "http://gpu:8000/v1", model: "a: \\"b\\"", api_key: env:KEY,
                 max_concurrency: 7, extra_body: { top_k: 3, deep: { flag: true } },
                 price: { input: 1.5, output: 2 } }
      student: { path: "s #1", chat_template: chatml, precision: bf16 }
      judge: { path: "j\\u007F\\u0085\\u2028 \\uFFFE" }
    data: { instructions: i.json, images: p, conversations: c.json, max_instructions: 5,
            max_captions: 6, instructions_per_image: 4, max_invalid_fraction: 0.5,
            encoding: latin-1, image_roots: [/a, "/b, c"] }
    method: { iterations: 2, threshold: 0.25, scores: preference, seed: 18446744073709551615 }
    max_new_tokens: { answer: 1, judge: 2, instruction: 3 }
    pretrain: { betas: [0.8, 0.9], trainable: all }
    finetune: { learning_rate: 1e-7, lora: { r: 4, lora_alpha: 8, target_modules: [q_proj] } }
    prompts: prompts
    budget: 2.5
    verify: 5 %
    timing: { heartbeat: 250ms, lease: 1m }
    evaluate: [ { name: shapes, path: e, limit: 9, temperature: 0.25 }, { name: table, path: t } ]
    """

  @Test(
    "are equivalent to the original settings",
    arguments: [all, example, least, "real-small.yaml", "real-text.yaml", "shapes/cluster.yaml"])
  func same(text: String) throws {
    var settings =
      text.hasSuffix(".yaml")
      ? try RunSettings.load(file: repository.appending(path: "Examples/\(text)").path)
      : try read(text)
    settings.coordinator = CoordinatorSettings()
    #expect(!settings.redacted.contains("#") || text.contains("#"))
    #expect(try read(settings.redacted) == settings)
  }

  @Test("contain no possible secret, and list what is omitted")
  func secrets() throws {
    let shared = try read(
      """
      # SECRET
      run: x # SECRET
      models:
        teacher: { endpoint: "https://h/SECRET-0123456789/v1?k=SECRET", model: m,
                   api_key: env:KEY,
                   extra_body: { user: SECRET, n: [SECRET], top_p: 0.5,
                                 deep: { api_key: SECRET } } }
        student: { path: s }
      data: { instructions: i, images: p }
      engine:
        serve: "HF_TOKEN=SECRET serve {model} --port {port}"
        train: "train {model} {data} {out} SECRET"
      """
    ).redacted
    #expect(!shared.contains("SECRET"))
    let first = shared.prefix { $0 != "\n" }
    for name in [
      "engine.serve", "engine.train", "models.teacher.endpoint", "models.teacher.extra_body",
    ] {
      #expect(first.contains(name), "\(name)")
    }
    var given = try GivenSettings(yaml: shared, file: "/cluster.yaml")
    #expect(given.omittedKeys.contains("models.teacher.extra_body"))
    given.set("models.teacher.extra_body", to: "{ user: me }")
    #expect(given.omittedKeys == ["engine.serve", "engine.train", "models.teacher.endpoint"])
    // The redacted settings still parse, without these entries.
    let again = try read(shared)
    #expect(again.endpoints[.teacher]?.url == "https://h/KEY/v1")
    #expect(again.endpoints[.teacher]?.options == #"{"deep":{},"top_p":0.5}"#)
    #expect(again.engine == nil)
  }
}
