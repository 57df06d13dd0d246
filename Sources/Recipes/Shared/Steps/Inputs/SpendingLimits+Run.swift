package import ComdClients
import ComdMessages
package import ComdSettings
package import ComdSharedRules
package import ComdStore
import Foundation

// Each start of a run stores its limits, for the commands that open it without its settings.
extension SpendingLimits {
  package static let fact = "teacher_limits"

  package var price: TokenPrice? {
    get {
      guard let inputPrice, let outputPrice else { return nil }
      return TokenPrice(input: inputPrice, output: outputPrice)
    }
    set {
      inputPrice = newValue?.input
      outputPrice = newValue?.output
    }
  }

  package init(_ settings: RunSettings?) {
    self.init(maxRequests: settings?.method.maxTeacherRequests, budget: settings?.budget)
    price = settings?.endpoints[.teacher]?.price
  }

  /// Reads those of a run.
  ///
  /// - Throws: `StoreError.corrupt` for a number that no settings allow.
  package init(of store: RunStore) throws {
    guard let stored: SpendingLimits = try store.value(Self.fact) else {
      self.init(nil)
      return
    }
    let amounts = [stored.budget, stored.inputPrice, stored.outputPrice].compactMap(\.self)
    guard stored.maxRequests ?? 0 >= 0, amounts.allSatisfy((0...1e12).contains) else {
      throw StoreError.corrupt(
        path: store.folder + "/run.sqlite", reason: "the teacher's limits are out of range")
    }
    self = stored
  }
}
