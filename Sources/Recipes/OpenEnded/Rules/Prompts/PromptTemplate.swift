import ComdMessages

/// The purpose of a prompt template. The user can override each with a text file.
public enum PromptRole: String, Hashable, Codable, Sendable, CaseIterable {
  /// `P` of eq. 2: the system prompt.
  case system
  /// The judge's prompt for the scores of eq. 5.
  case judge
  /// The judge's prompt for a pairwise preference; see `ScoreSource.preference`.
  case preference
  /// The augmentor's prompt for one new instruction.
  case augmentor
  /// The augmentor's prompt for a numbered list of new instructions.
  case augmentorList = "augmentor_list"
  /// The teacher's prompt for a numbered list of new instructions with their answers.
  case pairList = "pair_list"
  /// The teacher's prompt for turns like a numbered list, with follow-ups and long answers.
  case conversation
  /// The teacher's prompt for the answers to a numbered list of questions.
  case answerList = "answer_list"
  /// The teacher's prompt for one of the first instructions, in a run that has only images.
  case bootstrap
  /// Captioning instructions for projector pretraining, one per line; each pair gets a random one.
  case captions
  /// Descriptions of the task types, for `{task}`: lines of `name: description`.
  case tasks

  /// The file name of this text in a folder of prompts.
  public var fileName: String { rawValue + ".txt" }

  /// Placeholders that the text must contain, once each.
  public var placeholders: [Placeholder] {
    switch self {
    case .judge, .preference: [.question, .firstAnswer, .secondAnswer]
    case .augmentor: [.question, .task]
    case .augmentorList, .pairList, .conversation, .answerList: [.questions]
    case .system, .bootstrap, .captions, .tasks: []
    }
  }

  /// The required and the optional placeholders.
  var allowedPlaceholders: [Placeholder] {
    if self == .bootstrap { return [.task, .image] }
    return placeholders.isEmpty ? [] : placeholders + [.image]
  }
}

/// A variable in a prompt template, written `{name}`.
public enum Placeholder: String, Hashable, Codable, Sendable, CaseIterable {
  case question
  /// A numbered list, with one instruction on each line.
  case questions
  case firstAnswer = "answer_1"
  case secondAnswer = "answer_2"
  case task
  /// If omitted, images come before the text. Static text that precedes both this and `question` is
  /// served from the prefix cache.
  case image
}

/// An error in a user's prompt template.
public enum PromptError: Error, Hashable, Sendable, CustomStringConvertible {
  case empty(PromptRole)
  /// The text lacks a placeholder that its role needs.
  case missing(Placeholder, PromptRole)
  /// The text contains a placeholder more than once.
  case repeated(Placeholder, PromptRole)
  /// The text contains `{name}`, which is not a placeholder of its role.
  case unknown(String, PromptRole)
  /// A line of the `tasks` text is not `name: description`.
  case taskLine(Int, String)
  /// The judge prompt specifies this score range, which is not `scoreScale`.
  case scale(Int, Int)

  /// The role of the invalid template.
  public var role: PromptRole {
    switch self {
    case .empty(let role), .missing(_, let role), .repeated(_, let role), .unknown(_, let role):
      role
    case .taskLine: .tasks
    case .scale: .judge
    }
  }

  public var description: String {
    switch self {
    case .empty(let role): "the \(role.rawValue) prompt is empty: write its text"
    case .missing(let placeholder, let role):
      "the \(role.rawValue) prompt lacks {\(placeholder.rawValue)}: put it where the text belongs"
    case .repeated(let placeholder, let role):
      "the \(role.rawValue) prompt has {\(placeholder.rawValue)} more than once: keep one"
    case .unknown(let name, let role):
      "the \(role.rawValue) prompt has {\(name)}, which nothing fills in: \(allowed(in: role))"
    case .taskLine(let line, let text):
      "line \(line) of the tasks prompt is \"\(text)\": `name: description` expected"
    case .scale(let worst, let best):
      "the judge prompt asks for scores from \(worst) to \(best), but they are read as from "
        + "\(scoreScale.lowerBound) to \(scoreScale.upperBound): name that scale in it"
    }
  }

  private func allowed(in role: PromptRole) -> String {
    let names = role.allowedPlaceholders.map { "{\($0.rawValue)}" }
    return names.isEmpty
      ? "it has no placeholders, remove the braces" : "allowed are " + names.joined(separator: ", ")
  }
}

/// A text with placeholders, checked against its role.
public struct PromptTemplate: Hashable, Codable, Sendable {
  enum Segment: Hashable, Codable, Sendable {
    case literal(String)
    case placeholder(Placeholder)
  }

  public let role: PromptRole
  let segments: [Segment]

  /// Parses a template, ignoring leading and trailing whitespace. Braces around anything but a
  /// lowercase name are plain text.
  public init(_ text: String, role: PromptRole) throws(PromptError) {
    let body = trimmed(text)
    guard !body.isEmpty else { throw .empty(role) }
    var segments: [Segment] = []
    var literal = ""
    var rest = body[...]
    while let open = rest.firstIndex(of: "{") {
      literal += rest[..<open]
      let inner = rest[rest.index(after: open)...]
      let name = inner.prefix { $0.isASCII && ($0.isLowercase || $0.isNumber || $0 == "_") }
      guard !name.isEmpty, name.endIndex < inner.endIndex, inner[name.endIndex] == "}" else {
        literal.append("{")
        rest = inner
        continue
      }
      guard let placeholder = role.allowedPlaceholders.first(where: { $0.rawValue == name })
      else { throw .unknown(String(name), role) }
      guard !segments.contains(.placeholder(placeholder)) else {
        throw .repeated(placeholder, role)
      }
      segments += [.literal(literal), .placeholder(placeholder)]
      literal = ""
      rest = inner[inner.index(after: name.endIndex)...]
    }
    segments.append(.literal(literal + rest))
    for placeholder in role.placeholders where !segments.contains(.placeholder(placeholder)) {
      throw .missing(placeholder, role)
    }
    self.role = role
    self.segments = segments.filter { $0 != .literal("") }
  }

  /// Fills in the placeholders. Values are inserted unchanged: braces in them are plain text.
  ///
  /// - Parameter values: one for each placeholder that the role allows, except the image.
  /// - Returns: the text before and the text after the images, without the adjacent whitespace.
  func filled(_ values: [Placeholder: String]) -> (preamble: String, rest: String) {
    func text(_ segments: ArraySlice<Segment>) -> String {
      segments.map { segment in
        switch segment {
        case .literal(let text): return text
        case .placeholder(let placeholder):
          guard let value = values[placeholder] else { preconditionFailure("no \(placeholder)") }
          return value
        }
      }.joined()
    }
    guard let image = segments.firstIndex(of: .placeholder(.image)) else {
      return ("", text(segments[...]))
    }
    return (trimmed(text(segments[..<image])), trimmed(text(segments[(image + 1)...])))
  }
}
