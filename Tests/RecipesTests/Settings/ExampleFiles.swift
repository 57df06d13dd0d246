import ComdSettings
import Testing

/// The example of the project's manual.
let example = """
  run: demo
  coordinator:
    { control: "tcp://0.0.0.0:7700", bulk: "tcp://0.0.0.0:7701", dashboard: "127.0.0.1:7780" }
  models:
    teacher: { path: models/llava-13b, chat_template: vicuna_v1, precision: bf16 }
    student: { path: models/vicuna-7b-clip, chat_template: vicuna_v1, precision: bf16 }
  data:
    instructions: data/llava_instruct_80k.json
    images: data/coco/train2017
    captions: data/blip_captions.json
  method: { iterations: 4, threshold: 0.33, temperature: 0.5,
            judge_attempts: 3, seed: 1 }
  pretrain: { batch_size: 16, learning_rate: 2e-3, warmup_ratio: 0.03, num_train_epochs: 1 }
  finetune: { batch_size: 16, learning_rate: 2e-5, warmup_ratio: 0.03, num_train_epochs: 1,
              virtual_ranks: 16, save_steps: 50 }
  evaluate: [ { name: scienceqa, path: data/scienceqa } ]
  """

/// A minimal config file, in lines 1 to 6; a test's additions begin at line 7.
let least = """
  models:
    teacher: { path: t }
    student: { path: s }
  data:
    instructions: i.json
    images: images

  """

/// The problems in a config text, if any.
func problems(_ text: String, inputs: RunSettings.Inputs = .unchecked) -> [SettingsProblem] {
  do {
    _ = try RunSettings.parse(text, file: "/there/cluster.yaml", inputs: inputs)
    return []
  } catch {
    let settingsError = error as? SettingsError
    #expect(settingsError != nil, "\(error)")
    return settingsError?.problems ?? []
  }
}

/// The problems in the minimal file with `text` appended.
func problems(adding text: String) -> [SettingsProblem] { problems(least + text) }
