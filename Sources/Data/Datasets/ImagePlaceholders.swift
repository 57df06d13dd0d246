import ComdMessages

/// Puts a record's images where its user messages refer to them.
///
/// A reference is an image part without a name, a placeholder, or Qwen's `<img>PATH</img>` or
/// `<|vision_start|>PATH<|vision_end|>`. A placeholder is `<image>`, or a model's special tokens
/// for an image. Placeholders count wherever they are if there is one for each image, or if they
/// are numbered.
/// Otherwise the images go to the start or the end of the first user message, and a placeholder
/// inside a text is ordinary text.
///
/// - Parameter listed: the images that the record lists beside its messages.
/// - Throws: a problem if references and images cannot be matched.
func place(_ images: ListedImages, in messages: inout [Message<String>]) throws(DataProblem.Kind) {
  let asked = messages.indices.filter { messages[$0].role == .user }
  guard let first = asked.first else { return }
  try placeNumbered(images, in: &messages, at: asked)
  let listed = images.names
  let named = asked.flatMap { messages[$0].images }
  let unnamed = named.count(where: \.isEmpty)
  let placed = Set(named)
  var rest = (listed.count == unnamed ? listed : listed.filter { !placed.contains($0) })[...]
  /// Replaces the text parts of all user messages.
  func replaceTexts(_ transform: (String) -> [Message<String>.Part]) {
    for index in asked {
      messages[index].parts = messages[index].parts.flatMap { part in
        if case .text(let text) = part { transform(text) } else { [part] }
      }
    }
  }
  if !listed.isEmpty || !named.isEmpty { replaceTexts { [.text(withStandardPlaceholders($0))] } }
  let marks = asked.flatMap { messages[$0].texts }.map { $0.occurrences(of: "<image>") }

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

/// Replaces numbered placeholders by their images: `<image 1>`, `<image_00>`, `<|image_2|>` and the
/// like. They count from 1, unless one has the number 0.
///
/// If the record places its images in another way, such words only refer to them, and stay text.
private func placeNumbered(
  _ images: ListedImages, in messages: inout [Message<String>], at asked: [Int]
) throws(DataProblem.Kind) {
  let texts = asked.flatMap { messages[$0].texts }
  guard asked.allSatisfy({ messages[$0].images.isEmpty }),
    texts.contains(where: { $0.occurrences(of: "<image") + $0.occurrences(of: "<|image_") > 0 }),
    !texts.contains(where: { $0.occurrences(of: "<image>") + $0.occurrences(of: "<img>") > 0 })
  else { return }
  let pattern = /<\|?image[ _\-]?([0-9]{1,4})\|?>/.matchingSemantics(.unicodeScalar)
  let numbers = texts.flatMap { $0.matches(of: pattern) }.compactMap { Int($0.1) }
  if numbers.isEmpty { return }
  if images.names.isEmpty { throw .placeholderWithoutImage }
  try RecordLimit.parts.check(numbers.count)
  let first = numbers.contains(0) ? 0 : 1
  var shown: Set<Int> = []
  for index in asked {
    var parts: [Message<String>.Part] = []
    for text in messages[index].texts {
      var start = text.startIndex
      for mark in text.matches(of: pattern) {
        guard let number = Int(mark.1), let name = images.image(numbered: number, from: first)
        else {
          throw .unexpected(
            "placeholder \(mark.0)", "the number of one of its \(images.names.count) images")
        }
        parts.append(.text(withoutLineEnds(text.utf8[start..<mark.range.lowerBound])))
        // Some datasets repeat the placeholder of their one image in every turn.
        let opensTurn = images.names.count == 1 && mark.range.lowerBound == text.startIndex
        if shown.insert(number).inserted || !opensTurn { parts.append(.image(name)) }
        start = mark.range.upperBound
      }
      parts.append(.text(withoutLineEnds(text.utf8[start...])))
    }
    messages[index].parts = parts
  }
}

/// Replaces the special tokens with which a model's chat template marks an image by `<image>`. The
/// student's and the teacher's own templates add theirs.
func withStandardPlaceholders(_ text: String) -> String {
  guard text.utf8.contains(where: { $0 == UInt8(ascii: "<") || $0 == UInt8(ascii: "[") }) else {
    return text
  }
  // Regular expressions are slow, so this one is tried only where such tokens can begin.
  let starts = [
    "<|vision_", "<|image_", "<|image|>", "<|begin_of_image|>", "<|media_start|>",
    "<start_of_image>", "<img><IMG_", "<IMG_CONTEXT>", "<im_start>", "<fake_token_", "(<image>",
    "<Img>", "<ImageHere>", "<image_placeholder>", "[IMG]",
  ].flatMap(text.places(of:))
  if starts.isEmpty { return text }
  let tokens =
    #/
      <\|vision_start\|> (?: <\|image_pad\|> | <image> | [^<\n] )* <\|vision_end\|>  # Qwen
    | (?: <\|image_pad\|> )+
    | <\|vision_bos\|> <\|IMAGE\|> <\|vision_eos\|>
    | <\|begin_of_image\|> <\|image\|> <\|end_of_image\|>            # GLM
    | <\|media_start\|> image <\|media_content\|> <\|media_pad\|> <\|media_end\|>  # Kimi
    | <\|image (?: _[0-9]+ )? \|>                                    # Llama 3.2, Phi
    | <start_of_image> (?: <image_soft_token> )* (?: <end_of_image> )?  # Gemma 3
    | <img> (?: <IMG_CONTEXT> )+ </img> | (?: <IMG_CONTEXT> )+       # InternVL
    | <im_start> <image> <im_end>                                    # LLaVA
    | <fake_token_around_image> (?: <global-img> )? (?: <image> )+ <fake_token_around_image>
    | \( <image> \./ </image> \)                                     # MiniCPM-V
    | <Img> <ImageHere> </Img> | <ImageHere>                         # the MiniGPT family
    | <image_placeholder>                                            # DeepSeek-VL
    | \[IMG\] (?! [^\[]* \[/IMG\] )                                  # Pixtral, but not BBCode
    /#
  let pattern = tokens.matchingSemantics(.unicodeScalar)
  var standard = ""
  var done = text.startIndex
  for start in starts.sorted() where start >= done {
    guard let match = text[start...].prefixMatch(of: pattern) else { continue }
    standard += String(decoding: text.utf8[done..<start], as: UTF8.self) + "<image>"
    done = match.range.upperBound
  }
  return standard + String(decoding: text.utf8[done...], as: UTF8.self)
}

private func splitAtImageTags(_ text: String) -> [Message<String>.Part] {
  guard text.occurrences(of: "<img>") + text.occurrences(of: "<|vision_start|>") > 0 else {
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
