import ComdBasics
import ComdMessages

extension ImageTask {
  /// A label from a user's table as `TaskAnswer.text`; nil if it is not of the task's type.
  ///
  /// If the answer is a list of tags, or an object whose only field is one, the label need not be
  /// JSON. It may be `dog, cat`, `dog;cat`, `dog|cat`, or Python's `['dog', 'cat']`. The tags of an
  /// enum may also be separated by spaces, and their case is ignored.
  public func canonicalLabel(_ label: String) -> String? {
    if let document = canonical(label) { return document }
    guard let list = tagList else { return nil }
    var text = trimmed(label)
    if text.hasPrefix("["), text.hasSuffix("]") { text = String(text.dropFirst().dropLast()) }
    for tags in Self.readings(of: text, allowed: list.allowed) {
      let value = list.path.reversed().reduce(JSONValue.array(tags.map(JSONValue.string))) {
        .members([($1, $0)])
      }
      let json = String(decoding: value.encoded(indented: false), as: UTF8.self)
      if let document = canonical(json) { return document }
    }
    return nil
  }

  /// The tags that a label may list; nil unless the answer is only a list of an enum's values.
  public var allowedTags: [String]? { tagList?.allowed }

  /// Where the answer has its list of strings, and their allowed values if they are an enum's. It
  /// is nil if the answer has anything else.
  private var tagList: (path: [String], allowed: [String]?)? {
    guard case .json(var schema, _) = answer else { return nil }
    var path: [String] = []
    while true {
      switch schema {
      case .checked(let inner, _), .nullable(let inner): schema = inner
      case .object(let properties) where properties.count == 1:
        path.append(properties[0].name)
        schema = properties[0].schema
      case .array(.string, _): return (path, nil)
      case .array(.literals(let values), _):
        let tags = values.compactMap { value -> String? in
          if case .string(let tag)? = try? JSONParser.parse(value, .strict) { tag } else { nil }
        }
        return tags.count == values.count ? (path, tags) : nil
      default: return nil
      }
    }
  }

  /// The lists of tags that a text may stand for, the most plausible first.
  private static func readings(of text: String, allowed: [String]?) -> [[String]] {
    func split(at separators: String) -> [String] {
      text.split(whereSeparator: separators.contains).map { part in
        let tag = trimmed(String(part))
        let isQuoted = tag.count > 1 && tag.first == tag.last && "'\"".contains(tag.prefix(1))
        return isQuoted ? String(tag.dropFirst().dropLast()) : tag
      }
      .filter { !$0.isEmpty }
    }
    // JSON that the schema has rejected must not be taken apart into tags.
    guard let allowed else { return text.contains("{") ? [] : [split(at: ",;|")] }
    // A tag may contain a separator itself, as `black, white` does.
    return ["", ";", "|", ",", ",;|", ",;| "].map(split).map { tags in
      tags.map { tag in
        allowed.first { $0 == tag } ?? allowed.first { $0.lowercased() == tag.lowercased() } ?? tag
      }
    }
  }
}
