import Distillation
import Domain
import Testing

@testable import Settings

@Suite("The names of comd 1.0")
struct AliasTests {
  /// Every renamed key, written `old|new`, with a value that is not its default.
  private let config = """
    models:
      teacher: { endpoint: "http://host/v1", model: m, key|api_key: env:KEY,
                 options|extra_body: { key: 1 }, requests_max|max_concurrency: 3 }
      student: { path: ./student, conversation|chat_template: plain }
    data: { instructions: i.json, images: images, held_out|validation_size: 7,
            picture_roots|image_roots: [/roots], questions_each|instructions_per_image: 2,
            bad_records|max_invalid_fraction: 0.5, instructions_limit|max_instructions: 9,
            captions_limit|max_captions: 8 }
    method: { new_questions|min_new_instructions: 5, rouge_l_max|max_rouge_l: 0.4,
              taught|train_on: new, pictures|images: same, turns_max|max_turns: 2,
              instruction_characters_max|max_instruction_chars: 99, samples: dialogues|multi-turn }
    tokens_max|max_new_tokens: { answer: 3 }
    pretrain: { batch|batch_size: 3 }
    tune|finetune:
      { batch|batch_size: 2, epochs|num_train_epochs: 3, clip_norm|max_grad_norm: 4,
        epsilon|adam_epsilon: 0.1, checkpoint_every|save_steps: 5,
        lora: { rank|r: 2, alpha|lora_alpha: 3, targets|target_modules: [q_proj] } }
    """
  private var old: String { config.replacing(/\|[\w-]+/, with: "") }
  private var new: String { config.replacing(/\w+\|/, with: "") }

  @Test("give the same settings as the present names")
  func settings() throws {
    let settings = try ClusterSettings.parse(old, file: "/cluster.yaml")
    #expect(settings == (try ClusterSettings.parse(new, file: "/cluster.yaml")))
    #expect(settings.finetune.batch == 2 && settings.samples == .multiTurn)
    // What is sent to an endpoint is not ours to rename.
    #expect(settings.endpoints[.teacher]?.options == #"{"key":1}"#)
    for (old, new) in Aliases.keys.values.joined() { #expect(config.contains("\(old)|\(new):")) }
  }

  @Test("do not count as a difference when runs are compared")
  func comparison() throws {
    #expect(try settingsByKey(old) == settingsByKey(new))
    #expect(try settingsByKey(old)["models.teacher.extra_body.key"] == "1")
  }

  @Test("are rejected next to the present name of the same key")
  func both() {
    let error = #expect(throws: SettingsError.self) {
      try ClusterSettings.parse(new + "\ntune: { batch: 1 }", file: "/cluster.yaml")
    }
    #expect(error?.problems.map(\.key) == ["finetune"])
  }

  @Test(
    "are translated on the command line, each for its own command",
    arguments: [
      ("convert m --gguf", "model convert m --gguf"), ("model export m", "model convert m"),
      ("model generate --max-tokens=3", "generate --max-new-tokens=3"),
      ("simulate --json --replay run", "replay --json run"),
      ("simulate --replay=run", "replay run"), ("help convert", "help model convert"),
      ("model info m --batch 2", "model info m --batch-size 2"),
      ("serve --name a -- --name", "serve --served-model-name a -- --name"),
      ("export --dir convert", "export --dir convert"), ("batch --name", "batch --name"),
    ])
  func commandLine(old: String, new: String) {
    let arguments = old.split(separator: " ").map(String.init)
    #expect(Aliases.resolve(arguments).joined(separator: " ") == new)
  }
}
