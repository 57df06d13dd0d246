import ComdBasics
import ComdLabeling
import ComdTaskRules
import Foundation

/// A file of predictions whose lines are read when they are needed: in memory, each takes 8 bytes.
struct StudentLines: Sendable {
  struct Line {
    var image: String
    /// As `TaskAnswer.text`; nil if the reply was invalid.
    var answer: String?
    var confidence: Double
    /// `Digest.abbreviated`.
    var digest: String
    var content: ContentID
    private var members: JSONValue

    /// - Parameter isDocument: whether the task has a schema.
    init?(_ members: JSONValue, isDocument: Bool) {
      guard case .string(let image) = members["image"], let value = members.member("answer"),
        case .string(let digest) = members["digest"], let content = ContentID(digest, radix: 16)
      else { return nil }
      self.image = image
      self.digest = digest
      self.content = content
      self.members = members
      confidence = Self.fraction(members["confidence"])
      if members["invalid"] != nil {
        answer = nil
      } else if !isDocument, case .string(let text) = value {
        answer = text
      } else {
        answer = String(decoding: value.encoded(indented: false), as: UTF8.self)
      }
    }

    var isTruncated: Bool { members["truncated"] != nil }

    func probability(of choice: String) -> Double {
      Self.fraction(members["probabilities"]?[choice])
    }

    private static func fraction(_ value: JSONValue?) -> Double {
      max(0, min(1, value?.real ?? 0))
    }
  }

  private let path: String
  private let file: FileHandle
  private let isDocument: Bool
  /// Where each line begins, and where the last one ends.
  private var offsets = [0]

  init(_ path: String, isDocument: Bool) throws {
    self.path = path
    self.isDocument = isDocument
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

  /// Reads all lines.
  ///
  /// - Parameter scaling: the Platt scaling to undo, if any.
  func predictions(recallClasses: [String], undoing scaling: PlattScaling?) throws
    -> PredictedFolder
  {
    var folder = PredictedFolder(recallClasses: recallClasses)
    for index in 0..<count {
      try Task.checkCancellation()
      let line = try self[index]
      let confidence = scaling?.inverse(line.confidence) ?? line.confidence
      folder.append(content: line.content, answer: line.answer, confidence: Float(confidence)) {
        Float(line.probability(of: $0))
      }
    }
    return folder
  }
}
