import ComdBasics

/// The template from a separate file, which takes precedence over `tokenizer_config.json`. As for
/// the processors of transformers, `chat_template.json` comes before `chat_template.jinja`.
func templateText(inFolder folder: String) throws(FormatError) -> String? {
  let inJSON = folder + "/chat_template.json"
  let path = folder + "/chat_template.jinja"
  if isThere(inJSON), let text = try templateText(ConfigObject(path: inJSON)) { return text }
  guard isThere(path) else { return nil }
  // The model can be used without its template, so a file that is not UTF-8 counts as none.
  return String(validating: try readFile(path, bytesMax: Tokenizer.fileBytesMax), as: UTF8.self)
}

/// The chat template: a text, or the one named `default` in a list.
func templateText(_ config: ConfigObject) throws(FormatError) -> String? {
  guard case .array(let templates) = config.value("chat_template") else {
    return try config.string("chat_template")
  }
  let named = templates.first { $0["name"] == .string("default") } ?? templates.first
  guard case .string(let text) = named?["template"] else { return nil }
  return text
}
