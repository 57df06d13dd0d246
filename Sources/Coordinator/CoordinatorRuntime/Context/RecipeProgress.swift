package import ComdCoordinatorCore
import ComdPlatform

/// What the status displays about a recipe's progress, besides its phase and its jobs. It has no
/// effect on the run.
package final class RecipeProgress: Sendable {
  package struct Figures: Sendable {
    /// The phases that the recipe expects to go through, from which the remaining time is
    /// estimated.
    package var forecast: [PhaseForecast] = []
    package var stage: Stage?
    /// See `WorkRates`.
    package var secondsPerRequest: Double?
    package var iterations = 0
    package var tuningPool = 0
    package var cachePool = 0
    package var judged = 0
    package var difficult = 0
  }

  private let state = Mutex(Figures())

  package init() {}

  package var figures: Figures { state.withLock { $0 } }

  package func update(_ change: (inout Figures) -> Void) {
    state.withLock { change(&$0) }
  }

  /// Shows a stage until the next one begins.
  package func begin(_ stage: Stage) { update { $0.stage = stage } }
}
