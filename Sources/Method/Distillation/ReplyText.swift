/// Converts a reply to plain text: strips Markdown emphasis, code and heading markers, LaTeX
/// commands and dollar signs, and maps full-width characters and digits of other scripts to ASCII.
public func withoutMarkup(_ reply: String) -> String {
  var plain = ""
  var rest = reply[...]
  while let next = rest.popFirst() {
    if next == "\\" {
      let command = rest.prefix { $0.isASCII && $0.isLetter }
      // `\text{B}`, `\(B\)`
      rest = rest.dropFirst(command.isEmpty ? 1 : command.count)
      plain += " "
    } else if !"*`#$".contains(next) {
      plain.unicodeScalars.append(contentsOf: next.unicodeScalars.compactMap(plainForm))
    }
  }
  return plain
}

/// Extracts a reply's final answer as plain text: the content of the last `\boxed{…}` or
/// `<answer>…</answer>`, or the whole reply if it has neither.
public func answerText(of reply: String) -> String {
  if let box = reply.ranges(of: "\\boxed{").last {
    var depth = 1
    let content = reply[box.upperBound...].prefix { character in
      depth += character == "{" ? 1 : character == "}" ? -1 : 0
      return depth > 0
    }
    return withoutMarkup(String(content))
  }
  guard let tag = reply.ranges(of: "<answer>").last else { return withoutMarkup(reply) }
  let content = reply[tag.upperBound...]
  return withoutMarkup(
    String(content[..<(content.firstRange(of: "</answer>")?.lowerBound ?? content.endIndex)]))
}
