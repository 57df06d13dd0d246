import ComdBasics
import ComdTask

/// The final answer about one image, as an output has it.
struct AnswerLine {
  enum Source: String { case student, teacher, human }

  /// A reason to doubt an answer.
  enum Mark: String {
    /// The answer ends at the token limit.
    case truncated
    /// The teacher was needed, and gave no valid answer.
    case unanswered
    /// A reviewer has found the answer wrong, without giving the right one.
    case rejected
    /// Calibration has put this choice in the place of the teacher's own.
    case corrected
  }

  /// The path below the folder of images.
  var image: String
  /// Null if no model gave a valid answer.
  var answer: JSONValue
  var confidence: Double?
  var source: Source
  var digest: String?
  var marks: [Mark] = []

  static let csvHeader = "image,answer,confidence,source,note"

  var json: [UInt8] {
    let members: [(String, JSONValue?)] = [
      ("image", .string(image)), ("answer", answer),
      ("confidence", confidence.map(JSONValue.probability)), ("source", .string(source.rawValue)),
      ("digest", digest.map(JSONValue.string)),
    ]
    let present = members.compactMap { name, value in value.map { (name, $0) } }
    let flags = marks.map { ($0.rawValue, JSONValue.bool(true)) }
    return JSONValue.members(present + flags).encoded(indented: false)
  }

  var csv: [UInt8] {
    func text(_ value: JSONValue) -> String {
      if case .string(let text) = value { return text }
      return String(decoding: value.encoded(indented: false), as: UTF8.self)
    }
    let cells = [
      csvCell(image, isPath: true),
      answer == .null ? "" : csvCell(text(answer)),
      confidence.map { text(.probability($0)) } ?? "",
      csvCell(source.rawValue),
      marks.map(\.rawValue).joined(separator: " "),
    ]
    return Array(cells.joined(separator: ",").utf8)
  }
}

extension AnswerLine {
  /// Reads a line of a `PredictionFile`.
  init(image: String, prediction members: JSONValue) {
    self.init(image: image, answer: members["answer"] ?? .null, source: .student)
    if case .string(let name) = members["source"] { source = Source(rawValue: name) ?? source }
    if case .string(let text) = members["digest"] { digest = text }
    switch members["confidence"] {
    case .number(let value): confidence = value
    case .integer(let value): confidence = Double(value)
    default: break
    }
    if members["truncated"] == .bool(true) { marks.append(.truncated) }
    if members["fallback"] != nil { marks.append(.unanswered) }
    if members["corrected"] == .bool(true) { marks.append(.corrected) }
  }
}
