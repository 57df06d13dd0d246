import Distillation
import Domain
import Foundation
package import Settings
package import Store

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

  init(_ settings: ClusterSettings?) {
    maxRequests = settings?.task?.maxTeacherRequests ?? settings?.method.maxTeacherRequests
    budget = settings?.budget
    price = settings?.endpoints[.teacher]?.price
  }

  /// Reads those of a run.
  ///
  /// - Throws: `StoreError.corrupt` for a number that no settings allow.
  package init(of store: RunStore) throws {
    guard let stored: TeacherLimits = try store.value(Self.fact) else {
      // A run of comd 2.0.0 has them only in its settings.
      let path = RunFolder(path: store.folder).manifest
      let text = RunReport.decoder().decode(RunManifest.self, fromFile: path)?.settings
      self.init(text.flatMap { try? ClusterSettings.parse($0, file: path) })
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
