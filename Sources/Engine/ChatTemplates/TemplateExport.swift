import Domain

// Exports Jinja chat templates, so that other programs prompt a student in its fine-tuning format.

extension ChatTemplate {
  /// The name of a template that is taken from the model's own chat template.
  public static let ownName = "own"

  /// This template in Jinja.
  ///
  /// - Parameters:
  ///   - text: the default system prompt.
  ///   - placeholder: what the model's processor replaces by an image.
  public func jinja(system text: String, placeholder: String) -> String {
    func code(_ parts: [PromptPart]) -> String { quoted(parts.spelled) }
    func shown(_ frame: Frame) -> String {
      "\(code(frame.before)) + ns.pictures | join(\(code(frame.between))) + \(code(frame.after))"
    }
    let (lead, said) = (
      "('' if ns.asked else \(code(textLead)))", trims ? "ns.text | trim" : "ns.text"
    )
    let framed = system.map { "\(code($0.before)) + ns.text + \(code($0.after))" }
    let first = "\(shown(imagesFirst)) + \(said)"
    return """
      {{- \(code(opening)) }}
      {%- if messages[0]['role'] != 'system' %}{{ \(code(systemParts(text))) }}{% endif %}
      {%- set ns = namespace(asked=false, text='', pictures=[]) %}
      {%- for message in messages %}
        {%- set ns.text = '' %}
        {%- set ns.pictures = [] %}
        {%- if message['content'] is string %}
          {%- set ns.text = message['content'] %}
        {%- else %}
          {%- for part in message['content'] %}
            {%- if part['type'] == 'text' %}
              {%- set ns.text = ns.text + part['text'] %}
            {%- else %}
              {%- set ns.pictures = ns.pictures + [\(quoted(placeholder))] %}
            {%- endif %}
          {%- endfor %}
        {%- endif %}
        {%- if message['role'] == 'system' %}
          {{- \(framed ?? code(withoutSystem)) }}
        {%- elif message['role'] == 'assistant' %}
          {{- \(code(questionEnd)) if loop.last else \(code(earlierQuestionEnd ?? questionEnd)) }}
          {{- \(quoted(answerLead)) + \(said) + \(quoted(answerTail + stop)) }}
        {%- else %}
          {{- (\(code(nextTurn)) if ns.asked else '') + \(code(question)) }}
          {%- if not ns.pictures %}
            {{- \(lead) + \(said) }}
          {%- elif message['content'][0]['type'] == 'text' %}
            {{- \(imagesLast.map { "\(lead) + \(said) + \(shown($0))" } ?? first) }}
          {%- else %}
            {{- \(first) }}
          {%- endif %}
          {%- set ns.asked = true %}
        {%- endif %}
      {%- endfor %}
      {%- if add_generation_prompt %}{{ \(code(questionEnd)) }}{% endif %}

      """
  }

  /// The original Jinja template with different defaults: reasoning disabled, and this system
  /// prompt.
  public func jinja(system text: String, original: String) -> String {
    // Some servers enable reasoning by default.
    let lead = original.contains("enable_thinking") ? "{%- set enable_thinking = false %}\n" : ""
    if system == nil || text.isEmpty { return lead + original }
    return """
      \(lead){%- if messages[0]['role'] != 'system' %}
        {%- set default_system = \(quoted(text)) %}
        {%- if messages[0]['content'] is not string %}
          {%- set default_system = [{'type': 'text', 'text': default_system}] %}
        {%- endif %}
        {%- set messages = [{'role': 'system', 'content': default_system}] + messages %}
      {%- endif %}
      \(original)
      """
  }
}

private func quoted(_ text: String) -> String {
  let escapes: [Unicode.Scalar: String] = ["\\": "\\\\", "'": "\\'", "\n": "\\n", "\r": "\\r"]
  return "'" + text.unicodeScalars.map { escapes[$0] ?? String($0) }.joined() + "'"
}
