import Foundation
import JSON

/// A file of predictions whose lines are read when they are needed: in memory, each takes 8 bytes.
struct StudentLines: Sendable {
  struct Line {
    var image: String
    /// As `TaskAnswer.text`.
    var answer: String
    var confidence: Double
    /// `Digest.abbreviated`.
    var digest: String
    var members: JSONValue

    /// - Parameter isDocument: whether the task has a schema.
    init?(_ members: JSONValue, isDocument: Bool) {
      guard case .string(let image) = members["image"], let value = members.member("answer"),
        case .string(let digest) = members["digest"]
      else { return nil }
      (self.image, self.digest, self.members) = (image, digest, members)
      answer = String(decoding: value.encoded(indented: false), as: UTF8.self)
      if !isDocument, case .string(let text) = value { answer = text }
      confidence = Self.fraction(members["confidence"])
    }

    var isValid: Bool { members["invalid"] == nil }

    func probability(of choice: String) -> Double {
      Self.fraction(members["probabilities"]?[choice])
    }

    private static func fraction(_ value: JSONValue?) -> Double {
      value.flatMap { Double(String(decoding: $0.encoded(indented: false), as: UTF8.self)) }
        .map { max(0, min(1, $0)) } ?? 0
    }
  }

  private let path: String
  private let file: FileHandle
  private let isDocument: Bool
  /// Where each line begins, and where the last one ends.
  private var offsets = [0]

  init(_ path: String, isDocument: Bool) throws {
    (self.path, self.isDocument) = (path, isDocument)
    file = try FileHandle(forReadingFrom: URL(filePath: path))
    try PredictionFile.forEachLine(of: path) { _, line, _ in
      offsets.append(offsets[offsets.count - 1] + line.count + 1)
    }
  }

  var count: Int { offsets.count - 1 }

  subscript(index: Int) -> Line {
    get throws {
      var bytes = [UInt8](repeating: 0, count: offsets[index + 1] - offsets[index] - 1)
      guard pread(file.fileDescriptor, &bytes, bytes.count, offsets[index]) == bytes.count,
        let members = try? JSONParser.parse(bytes, .strict),
        let line = Line(members, isDocument: isDocument)
      else { throw ComdError.failed("\(path):\(index + 1): not a prediction; delete the file") }
      return line
    }
  }
}
