import ComdDomain

/// Puts a record's images where its user messages refer to them.
///
/// A reference is an image part without a name, a placeholder, or Qwen's `<img>PATH</img>` or
/// `<|vision_start|>PATH<|vision_end|>`. A placeholder is `<image>`, or a model's special tokens
/// for an image. Placeholders count wherever they are if there is one for each image.
/// Otherwise the images go to the start or the end of the first user message, and a placeholder
/// inside a text is ordinary text.
///
/// - Parameter listed: the images that the record lists beside its messages.
/// - Throws: a problem if references and images cannot be matched.
func place(_ listed: [String], in messages: inout [Message<String>]) throws(DataProblem.Kind) {
  let asked = messages.indices.filter { messages[$0].role == .user }
  guard let first = asked.first else { return }
  let named = asked.flatMap { messages[$0].images }
  let unnamed = named.count(where: \.isEmpty)
  var rest = (listed.count == unnamed ? listed : listed.filter { !named.contains($0) })[...]
  /// Replaces the text parts of all user messages.
  func replaceTexts(_ transform: (String) -> [Message<String>.Part]) {
    for index in asked {
      messages[index].parts = messages[index].parts.flatMap { part in
        if case .text(let text) = part { transform(text) } else { [part] }
      }
    }
  }
  if !listed.isEmpty || !named.isEmpty { replaceTexts { [.text(withStandardPlaceholders($0))] } }
  let marks = asked.flatMap { messages[$0].texts }.map { $0.utf8.ranges(of: "<image>".utf8).count }

  if unnamed > 0 {
    guard unnamed == rest.count else {
      throw rest.isEmpty
        ? .placeholderWithoutImage
        : .unexpected("number of images (\(rest.count))", "\(unnamed), one for each image part")
    }
    for index in asked {
      messages[index] = messages[index].mapImages { $0.isEmpty ? rest.removeFirst() : $0 }
    }
  }
  if named.isEmpty, rest.isEmpty {
    replaceTexts(splitAtImageTags)
    let hasImages = asked.contains { !messages[$0].images.isEmpty }
    let text = messages[first].text
    let standard = withStandardPlaceholders(text)
    // A text may well begin with the word `<image>`, but not with special tokens.
    if !hasImages, takeMark(from: standard, alone: standard == text) != nil {
      throw .placeholderWithoutImage
    }
  } else if !rest.isEmpty, marks.reduce(0, +) == rest.count {
    replaceTexts { text in
      let texts = text.utf8.split(separator: "<image>".utf8, omittingEmptySubsequences: false)
      return texts.enumerated().flatMap { index, text -> [Message<String>.Part] in
        (index > 0 ? [.image(rest.removeFirst())] : []) + [.text(withoutLineEnds(text))]
      }
    }
  } else {
    let isAfter = takeMark(from: messages[first].text)?.placement == .afterQuestion
    // Some datasets repeat the placeholder of their one image in every turn.
    replaceTexts { [.text(takeMark(from: $0)?.text ?? $0)] }
    messages[first].parts.insert(
      contentsOf: rest.map { .image($0) }, at: isAfter ? messages[first].parts.count : 0)
  }
  replaceTexts { trimmed($0).isEmpty ? [] : [.text($0)] }
  for index in asked where messages[index].texts.count == 1 {
    messages[index].parts = messages[index].parts.map { part in
      if case .text(let text) = part { .text(trimmed(text)) } else { part }
    }
  }
}

/// Replaces the special tokens with which a model's chat template marks an image by `<image>`. The
/// student's and the teacher's own templates add theirs.
func withStandardPlaceholders(_ text: String) -> String {
  // Regular expressions are slow, and few texts have any such token.
  let starts = ["<|", "<start_of_image>", "<IMG_CONTEXT>", "<im_start>"]
  guard starts.contains(where: { text.utf8.contains($0.utf8) }) else { return text }
  let tokens =
    #/
      <\|vision_start\|> (?: <\|image_pad\|> | <image> | [^<\n] )* <\|vision_end\|>  # Qwen
    | (?: <\|image_pad\|> )+
    | <\|image (?: _[0-9]+ )? \|>                                    # Llama 3.2, Phi
    | <start_of_image> (?: <image_soft_token> )* (?: <end_of_image> )?  # Gemma 3
    | <img> (?: <IMG_CONTEXT> )+ </img>                              # InternVL
    | <im_start> <image> <im_end>                                    # LLaVA
    /#
  return text.replacing(tokens.matchingSemantics(.unicodeScalar), with: "<image>")
}

private func splitAtImageTags(_ text: String) -> [Message<String>.Part] {
  guard text.utf8.contains("<img>".utf8) || text.utf8.contains("<|vision_start|>".utf8) else {
    return [.text(text)]
  }
  var parts: [Message<String>.Part] = []
  var start = text.startIndex
  for tag in text.matches(of: /(?:<img>|<\|vision_start\|>)([^<\n]+)(?:<\/img>|<\|vision_end\|>)/) {
    parts += [.text(withoutLineEnds(text[start..<tag.range.lowerBound].utf8)), .image("\(tag.1)")]
    start = tag.range.upperBound
  }
  return parts + [.text(withoutLineEnds(text[start...].utf8))]
}

/// The newlines around a placeholder belong to it: the chat template decides what surrounds an
/// image.
private func withoutLineEnds(_ bytes: some BidirectionalCollection<UInt8>) -> String {
  var rest = bytes.drop { $0 == 10 || $0 == 13 }
  while rest.last == 10 || rest.last == 13 { rest = rest.dropLast() }
  return String(decoding: rest, as: UTF8.self)
}
