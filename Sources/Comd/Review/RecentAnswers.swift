import ComdDomain
import Foundation

/// The latest answers of a human teacher, which the ledger may not have yet: `recent-answers.json`
/// in the run's folder. A change takes effect only once it is written.
struct RecentAnswers {
  private struct Content: Codable {
    struct Answer: Codable {
      var address: Digest
      var text: String
    }

    var answers: [Answer] = []
    var total: UInt32 = 0
  }

  /// The answers that can be undone, and generous room for those on their way into the ledger.
  private static let countMax = 5 * HumanTeacher.undoableMax

  private let path: String
  private var content = Content()

  init(runFolder: String) throws {
    path = runFolder + "/recent-answers.json"
    guard let data = FileManager.default.contents(atPath: path) else { return }
    guard let saved = try? JSONDecoder().decode(Content.self, from: data) else {
      throw ComdError.failed(
        "\(path) is damaged. Delete it: at most \(HumanTeacher.undoableMax) images are asked again")
    }
    content = saved
  }

  /// The number of all answers that the person has given in this run.
  var total: Int { Int(content.total) }

  func answer(at address: Digest) -> String? {
    content.answers.last { $0.address == address }?.text
  }

  mutating func add(_ text: String, at address: Digest) throws {
    let answers = content.answers + [Content.Answer(address: address, text: text)]
    try save(answers.suffix(Self.countMax), total: total + 1)
  }

  mutating func remove(at address: Digest) throws {
    try save(content.answers.filter { $0.address != address }, total: total - 1)
  }

  private mutating func save(_ answers: [Content.Answer], total: Int) throws {
    let changed = Content(answers: answers, total: UInt32(clamping: total))
    try write(JSONEncoder().encode(changed), toFile: path)
    content = changed
  }
}
