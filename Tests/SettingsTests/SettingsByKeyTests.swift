import Settings
import Testing

@Suite("The values of a settings file")
struct SettingsByKeyTests {
  @Test("stand under their dotted keys, entries of lists under their numbers")
  func keys() throws {
    let text = """
      # a comment
      tune: { epochs: 4, betas: [0.9, 0.95] }
      evaluate:
        - name: scienceqa
      """
    #expect(
      try settingsByKey(text) == [
        "tune.epochs": "4", "tune.betas.0": "0.9", "tune.betas.1": "0.95",
        "evaluate.0.name": "scienceqa",
      ])
    #expect(try settingsByKey("").isEmpty)
  }

  @Test("end somewhere, also where each line doubles the one before")
  func aliases() throws {
    let lines = (1...40).map { "a\($0): &a\($0) [*a\($0 - 1), *a\($0 - 1)]\n" }
    #expect(try settingsByKey("a0: &a0 x\n" + lines.joined()).count < 10_000)
  }
}
