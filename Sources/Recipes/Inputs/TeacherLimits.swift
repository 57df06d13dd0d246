import ComdDistillation
import ComdDomain
import Foundation
package import ComdSettings
package import ComdStore

/// What a run's teacher costs and may be sent, for the commands that open a run without its
/// settings. Each start of the run stores them, since they may change between starts.
package struct TeacherLimits: Codable, Sendable {
  package static let fact = "teacher_limits"

  package var maxRequests: Int?
  package var budget: Double?
  private var inputPrice: Double?
  private var outputPrice: Double?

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

  init(_ settings: RunSettings?) {
    maxRequests = settings?.teacherRequestLimit
    budget = settings?.budget
    price = settings?.endpoints[.teacher]?.price
  }

  /// Reads those of a run.
  ///
  /// - Throws: `StoreError.corrupt` for a number that no settings allow.
  package init(of store: RunStore) throws {
    guard let stored: TeacherLimits = try store.value(Self.fact) else {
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
