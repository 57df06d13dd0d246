/// Strips leading and trailing whitespace.
public func trimmed(_ text: String) -> String {
  let visible = UInt8(ascii: "!")...UInt8(ascii: "~")
  if let first = text.utf8.first, let last = text.utf8.last, visible ~= first, visible ~= last {
    return text
  }
  let letters = text.unicodeScalars
  guard let start = letters.firstIndex(where: { !$0.properties.isWhitespace }),
    let last = letters.lastIndex(where: { !$0.properties.isWhitespace })
  else { return "" }
  return String(letters[start...last])
}

public func trimmed(_ text: Substring) -> String { trimmed(String(text)) }

/// Trims an answer like `trimmed`, but the first of several lines keeps its indentation, as in code
/// or a table. A single space is not indentation, because many models begin every reply with one.
public func trimmedAnswer(_ text: String) -> String {
  let body = trimmed(text)
  let indent = text.prefix(while: \.isWhitespace).reversed().prefix { !$0.isNewline }.reversed()
  return body.contains(where: \.isNewline) && String(indent) != " " ? String(indent) + body : body
}
