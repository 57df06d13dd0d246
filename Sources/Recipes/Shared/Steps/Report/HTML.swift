import Foundation

/// Facts without a value are omitted.
package func definitionList(_ facts: [(String, String?)]) -> String {
  let rows = facts.compactMap { key, text in text.map { "<dt>\(key)</dt><dd>\(escaped($0))</dd>" } }
  return "<dl>\(rows.joined())</dl>"
}

package func htmlTable(_ title: String, _ table: Table) -> String {
  if table.rows.isEmpty { return "" }
  let head = table.header.map { "<th>\(escaped($0))</th>" }.joined()
  let body = table.rows.map { row in
    "<tr>" + row.map { "<td>\(escaped($0))</td>" }.joined() + "</tr>"
  }
  return """
    <h2>\(escaped(title))</h2><div class="wide"><table><thead><tr>\(head)</tr></thead>
    <tbody>\(body.joined(separator: "\n"))</tbody></table></div>
    """
}

/// An image with facts about it; those without a value are omitted.
package func imageCard(_ image: [UInt8]?, name: String, _ facts: [(String, String?)]) -> String {
  """
  <figure>\(image.map { imageTag($0, alt: name) } ?? "")\
  <figcaption>\(escaped(name))</figcaption>\(definitionList(facts))</figure>
  """
}

/// - Parameter bytes: a PNG or JPEG file.
package func imageTag(_ bytes: [UInt8], alt: String) -> String {
  let type = bytes.starts(with: [0xff]) ? "jpeg" : "png"
  return
    "<img alt=\"\(escaped(alt))\" "
    + "src=\"data:image/\(type);base64,\(Data(bytes).base64EncodedString())\">"
}

/// HTML for a sentence, in which backticks mark code.
package func withCode(_ text: String) -> String {
  escaped(text).replacing(/`([^`]+)`/) { "<code>\($0.1)</code>" }
}
