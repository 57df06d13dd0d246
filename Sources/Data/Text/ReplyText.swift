/// Converts a reply to plain text: strips Markdown emphasis, code and heading markers, LaTeX
/// commands and dollar signs, and maps full-width characters and digits of other scripts to ASCII.
public func withoutMarkup(_ reply: String) -> String {
  var plain = ""
  var rest = reply.unicodeScalars[...]
  while let next = rest.popFirst() {
    if next == "\\" {
      let command = rest.prefix { $0.isASCII && $0.properties.isAlphabetic }
      // `\text{B}`, `\(B\)`
      rest = rest.dropFirst(command.isEmpty ? 1 : command.count)
      plain += " "
    } else if !"*`#$".unicodeScalars.contains(next), let scalar = plainForm(next) {
      plain.unicodeScalars.append(scalar)
    }
  }
  return plain
}

/// Extracts a reply's final answer as plain text: the content of the last `\boxed{…}` or
/// `<answer>…</answer>`, or the whole reply if it has neither.
public func answerText(of reply: String) -> String {
  let text = reply.unicodeScalars
  if let box = text.ranges(of: "\\boxed{".unicodeScalars).last {
    var depth = 1
    let content = text[box.upperBound...].prefix { scalar in
      depth += scalar == "{" ? 1 : scalar == "}" ? -1 : 0
      return depth > 0
    }
    return withoutMarkup(String(content))
  }
  guard let tag = text.ranges(of: "<answer>".unicodeScalars).last else {
    return withoutMarkup(reply)
  }
  let content = text[tag.upperBound...]
  let end = content.firstRange(of: "</answer>".unicodeScalars)?.lowerBound ?? content.endIndex
  return withoutMarkup(String(content[..<end]))
}
