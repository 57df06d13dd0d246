/// Puts text from outside, such as class names and prompts, into a model card, where it must be
/// neither HTML nor Markdown.
///
/// All patterns match Unicode scalars: a `Character` can hide a `<` behind another scalar.
package enum Markdown {
  /// Within a paragraph.
  package static func text(_ text: String) -> String {
    // Renderers also make links of bare URLs and email addresses.
    let syntax = /[\\`*_~\[\]|$@]|:(?=\/\/)|\.(?=[A-Za-z])/.matchingSemantics(.unicodeScalar)
    return oneLine(text)
      .replacing(syntax) { "\\" + $0.output }
      .replacing(/&/.matchingSemantics(.unicodeScalar), with: "&amp;")
      .replacing(/</.matchingSemantics(.unicodeScalar), with: "&lt;")
      .replacing(/>/.matchingSemantics(.unicodeScalar), with: "&gt;")
  }

  /// As a code span, which has no way to escape a character.
  package static func code(_ text: String) -> String {
    "`" + oneLine(text).replacing(/[`<>]/.matchingSemantics(.unicodeScalar), with: " ") + "`"
  }

  /// As an indented code block. It has to follow a blank line.
  package static func block(_ text: String) -> String {
    "    " + text.replacing(/\r\n|\v/.matchingSemantics(.unicodeScalar), with: "\n    ")
  }

  private static func oneLine(_ text: String) -> String {
    text.replacing(/\p{C}|\v/.matchingSemantics(.unicodeScalar), with: " ")
  }
}
