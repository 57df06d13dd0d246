import ComdSettings
import Testing

@Suite("The values of a settings file")
struct SettingsByKeyTests {
  @Test("are listed by dotted key, list entries by index")
  func keys() throws {
    let text = """
      # a comment
      finetune: { num_train_epochs: 4, betas: [0.9, 0.95] }
      evaluate:
        - name: scienceqa
      """
    #expect(
      try settingsByKey(text) == [
        "finetune.num_train_epochs": "4", "finetune.betas.0": "0.9", "finetune.betas.1": "0.95",
        "evaluate.0.name": "scienceqa",
      ])
    #expect(try settingsByKey("").isEmpty)
  }

  @Test("are bounded, even if YAML aliases double the size with each line")
  func aliases() throws {
    let lines = (1...40).map { "a\($0): &a\($0) [*a\($0 - 1), *a\($0 - 1)]\n" }
    #expect(try settingsByKey("a0: &a0 x\n" + lines.joined()).count < 10_000)
  }
}
