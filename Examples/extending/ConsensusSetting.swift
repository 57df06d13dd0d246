@testable import ComdOpenEnded
@testable import ComdSettings
@testable import ComdSharedSteps

/// Stands in for `SettingsTable`, to which docs/extending.md adds this declaration.
struct ExtendedTable {
  let usesConsensus = Setting(
    "method.consensus", .boolean, for: [.instructions], default: .constant(false),
    flag: SettingFlag("consensus", in: .instructions),
    help: "Whether the student learns the consensus of three answers of the teacher.")

  var all: [any AnySetting] { SettingsTable.all + [usesConsensus] }

  /// Stands in for `RunSettings.recipe`.
  func recipe(for settings: RunSettings) -> any Recipe {
    settings[usesConsensus] ? ConsensusRecipe() : OpenEndedRecipe()
  }
}
