import ComdMessages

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
    let afterText = imagesLast ?? imagesFirst
    let framed = system.map { "\(code($0.before)) + ns.text + \(code($0.after))" }
    let beforeImage = nextTurnWithImage ?? nextTurn + question + imagesFirst.before
    let separator = quoted(betweenTexts ?? "\n")
    let ordered =
      keepsImagePositions ? "ns.parts" : "ns.images + ns.texts"
    // The same rules as in `render` and `userParts`.
    return """
      {{- \(code(opening)) }}
      {%- if messages[0]['role'] != 'system' %}{{ \(code(systemParts(text))) }}{% endif %}
      {%- set ns = namespace(asked=false, system='') %}
      {%- for message in messages %}
        {%- set ns.parts = message['content'] %}
        {%- if ns.parts is string %}
          {%- set ns.parts = [{'type': 'text', 'text': ns.parts}] %}
        {%- endif %}
        {%- set ns.text = '' %}
        {%- set ns.texts = [] %}
        {%- set ns.images = [] %}
        {%- for part in ns.parts %}
          {%- if part['type'] == 'text' %}
            {%- set ns.text = ns.text + (\(separator) if ns.texts else '') + part['text'] %}
            {%- set ns.texts = ns.texts + [part] %}
          {%- else %}
            {%- set ns.images = ns.images + [part] %}
          {%- endif %}
        {%- endfor %}
        {%- if message['role'] == 'system' %}
          {{- \(framed ?? code(withoutSystem)) }}
          {%- set ns.system = \(system == nil ? "ns.text" : "''") %}
        {%- elif message['role'] == 'assistant' %}
          {{- \(code(questionEnd)) if loop.last else \(code(earlierQuestionEnd ?? questionEnd)) }}
          {{- \(quoted(answerLead)) + ns.text\(trims ? " | trim" : "") }}
          {{- \(quoted(answerTail + stop)) }}
        {%- else %}
          {%- set ns.last = '' %}
          {%- set ns.between = \(code(imagesFirst.between)) %}
          {%- for part in \(ordered) %}
            {%- if part['type'] == 'text' %}
              {%- if ns.last %}
                {{- \(separator) if ns.last == 'text' else \(code(imagesFirst.after)) }}
              {%- else %}
                {{- \(code(nextTurn + question)) if ns.asked else \(code(question + textLead)) }}
              {%- endif %}
              {{- ns.system + \(separator) if ns.system else '' }}
              {%- set ns.system = '' %}
              {{- part['text']\(trims ? " | trim" : "") }}
            {%- else %}
              {%- if ns.last == 'text' %}
                {{- \(code(afterText.before)) }}
                {%- set ns.between = \(code(afterText.between)) %}
              {%- elif ns.last %}
                {{- ns.between }}
              {%- else %}
                {{- \(code(beforeImage)) if ns.asked else \(code(question + imagesFirst.before)) }}
              {%- endif %}
              {{- \(quoted(placeholder)) }}
            {%- endif %}
            {%- set ns.last = part['type'] %}
          {%- endfor %}
          {%- if ns.last != 'text' and ns.system %}
            {{- \(code(imagesFirst.after)) + ns.system }}
            {%- set ns.system = '' %}
          {%- elif ns.last != 'text' %}
            {{- \(code(afterText.after)) }}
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
