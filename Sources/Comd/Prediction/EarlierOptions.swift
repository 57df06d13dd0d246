package import ComdBasics
import ComdBlobStore
import ComdStore
import Foundation

/// The options with which a file of predictions was begun. A rerun takes those that it is not given
/// from here, so that the file continues although a default has changed.
package struct EarlierOptions: Sendable {
  package private(set) var precision: Precision?
  package private(set) var maxTokens: Int?
  package private(set) var agreement: Double?

  /// All are nil if the file has no predictions yet.
  ///
  /// - Throws: if a newer version has written the file.
  package init(ofPredictions path: String) throws {
    let settingsPath = path + ".settings"
    guard fileSize(path) ?? 0 > 0, fileSize(settingsPath) != nil,
      let text = FileManager.default.contents(atPath: settingsPath),
      let settings = try? JSONSerialization.jsonObject(with: text) as? [String: Any]
    else { return }
    func value(_ key: String) -> String { settings[key].map { "\($0)" } ?? "" }
    if Int(value("format_version")) ?? 1 > 1 { throw StoreError.newerFormat(path: settingsPath) }
    precision = Precision(rawValue: value("--precision"))
    maxTokens = Int(value("--max-new-tokens")).flatMap { (1...100_000).contains($0) ? $0 : nil }
    agreement = Double(value("--agreement"))
  }
}
