import ComdBlobStore
import ComdCoordinatorRuntime
import ComdStore
import ComdTaskRules
import Foundation

/// The images about which the teacher had given no valid answer when labeling last finished.
///
/// `label/teacher.jsonl` in the run's folder lists them for the user, who deletes a line to have
/// its image sent again. The store remembers what that file had, and so which lines are missing.
struct UnansweredImages {
  /// Both lists are sorted.
  private struct Lists: Codable {
    var listed: [ContentID] = []
    /// A failed request is retried only once, or else the images that always fail would be sent in
    /// every later call.
    var retried: [ContentID] = []
  }

  private struct Line: Decodable {
    var digest: String
  }

  private static let fact = "unanswered_images"

  private let store: RunStore
  private var lists: Lists

  private var folder: String { store.folder + "/label" }
  private var path: String { folder + "/teacher.jsonl" }

  init(of store: RunStore) throws {
    self.store = store
    lists = try store.value(Self.fact) ?? Lists()
  }

  var neverRetried: [ContentID] { Set(lists.listed).subtracting(lists.retried).sorted() }

  /// - Throws: `Aborted` for a line that comd has not written.
  func deletedByUser() throws -> [ContentID] {
    let text = FileManager.default.contents(atPath: path) ?? Data()
    var deleted = Set(lists.listed)
    let lines = text.split(separator: UInt8(ascii: "\n"), omittingEmptySubsequences: false)
    for (index, line) in lines.enumerated() where line.contains(where: { $0 > UInt8(ascii: " ") }) {
      guard let digest = try? JSONDecoder().decode(Line.self, from: Data(line)).digest,
        let content = ContentID(digest, radix: 16)
      else {
        throw Aborted(
          description: "\(path):\(index + 1): comd has not written this line; remove it")
      }
      deleted.remove(content)
    }
    return deleted.sorted()
  }

  mutating func unlist(_ contents: [ContentID]) throws {
    if contents.isEmpty { return }
    lists.listed = Set(lists.listed).subtracting(contents).sorted()
    try store.setValue(Self.fact, lists)
  }

  mutating func markRetried(_ contents: [ContentID]) throws {
    lists.retried = Set(lists.retried).union(contents).sorted()
    try store.setValue(Self.fact, lists)
  }

  /// Replaces the file.
  ///
  /// - Parameter names: the name of an image with each content.
  mutating func list(_ names: [ContentID: String]) throws {
    let encoder = JSONEncoder()
    encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
    var text = Data()
    for (content, name) in names.sorted(by: { $0.value < $1.value }) {
      let digest = String(format: "%016lx", content)
      let members: [String: String?] = ["image": name, "answer": nil, "digest": digest]
      text += try encoder.encode(members) + Data("\n".utf8)
    }
    try makeFolder(folder)
    // The file comes first: a line that only the store had would count as deleted.
    try text.write(to: URL(filePath: path), options: .atomic)
    lists.listed = names.keys.sorted()
    try store.setValue(Self.fact, lists)
  }
}
