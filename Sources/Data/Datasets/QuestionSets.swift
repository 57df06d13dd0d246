import ComdBasics
import ComdMessages

// The evaluation sets that users write themselves, and the predictions that are scored on any set.

/// What a model is asked about each image of a file of captions, unless the user has a prompt.
public let defaultCaptionPrompt = "Write a caption for this image in one sentence."

extension RecordLimit {
  static let references = Self(
    most: 100, unit: "reference answers to a question", remedy: "keep the best ones")
}

/// Reads questions with their answers. `image`, `category` and `id` are optional.
///
/// - JSON Lines, or an array: `{"image", "question", "answer", "category"}`. Several references are
///   a list, which may also be called `answers`. A follow-up has its earlier turns in `history`.
/// - CSV with these columns. Rows that differ only in their answer are one question.
public func readExactMatch(at file: String) throws(DataProblem) -> EvaluationSet {
  var bytes = BufferedFile(file)
  let items = bytes.isJSON() ? try readItems(file, item: item(of:number:)) : try items(in: bytes)
  return EvaluationSet(imageFolder: folder(of: file), items: items)
}

private func item(of record: JSONValue, number: Int) throws(DataProblem.Kind) -> EvaluationItem? {
  let question = try checkedQuestion(record.text("question"))
  let field = record["answer"] == nil && record["answers"] != nil ? "answers" : "answer"
  var references: [String] = []
  if let list = record[field]?.list {
    for value in list {
      guard let text = value.name else { throw .unexpected(field, "a text, or a list of texts") }
      try add(text, to: &references)
    }
  } else {
    try add(record.text(field), to: &references)
  }
  if references.isEmpty { throw .missing(field) }
  var item = EvaluationItem(
    name: record["id"]?.name ?? String(number), image: try record.image(in: ["image"]),
    question: question, expected: .exact(references),
    categories: record["category"]?.text.map { [$0] } ?? [])
  for (asked, answer) in try record.history() {
    item.history += [.user(try checkedQuestion(asked)), .assistant(trimmedAnswer(answer))]
  }
  try RecordLimit.textBytes.check(item.history.reduce(0) { $0 + $1.text.utf8.count })
  return item
}

/// Rows of a question, an answer, an image, an id and a category.
func questionRows(in bytes: BufferedFile) -> CSVRecords {
  CSVRecords(
    bytes, columns: [["question"], ["answer"]], optional: ["image", "id", "category"],
    expected: #"JSON such as {"image": "1.jpg", "question": "How many?", "answer": "3"}, "#
      + "or CSV with the header image,question,answer or image,caption")
}

private func items(in bytes: BufferedFile) throws(DataProblem) -> [EvaluationItem] {
  var items: [EvaluationItem] = []
  var places: [[String]: Int] = [:]
  for next in questionRows(in: bytes) {
    try next.read { row throws(DataProblem.Kind) in
      let question = try checkedQuestion(row.value[0])
      let (image, id, category) = (row.value[2], trimmed(row.value[3]), trimmed(row.value[4]))
      let place = places[[question, image, id, category], default: items.count]
      if place == items.count {
        places[[question, image, id, category]] = place
        items.append(
          EvaluationItem(
            name: id.isEmpty ? String(row.number) : id, image: image.isEmpty ? nil : image,
            question: question, expected: .exact([]),
            categories: category.isEmpty ? [] : [category]))
      }
      var references = items[place].expected.references
      try add(row.value[1], to: &references)
      items[place].expected = .exact(references)
    }.get()
  }
  return items
}

/// Reads a `CaptionFile` as one question for each image, with all of its captions as references.
///
/// A question is named by COCO's number of its image, or else by the image's path. The images are
/// in the file's folder or, as in Flickr8k, in `images` there.
public func readCaptions(at file: String) throws(DataProblem) -> EvaluationSet {
  var records = CaptionFile(file)
  var images: [String] = []
  var captions: [String: [String]] = [:]
  while let record = try records.next()?.get() {
    if captions[record.image] == nil { images.append(record.image) }
    do throws(DataProblem.Kind) {
      try add(record.caption, to: &captions[record.image, default: []])
    } catch {
      throw DataProblem(file: file, record: record.number, line: record.line, error)
    }
  }
  let numbers = Dictionary(records.cocoNames.map { ($1, $0) }, uniquingKeysWith: min)
  let items = zip(1..., images).map { position, image in
    EvaluationItem(
      name: numbers[image] ?? (image.hasPrefix("data:") ? String(position) : image), image: image,
      question: defaultCaptionPrompt, expected: .like(captions[image] ?? []), categories: [])
  }
  let beside = folder(of: file)
  let found = ["", "/images", "/Images"].map { beside + $0 }.first { folder in
    images.prefix(20).contains { (try? ImageFolder(folder).file($0)) != nil }
  }
  return EvaluationSet(imageFolder: found ?? beside, items: items)
}

private func checkedQuestion(_ text: String) throws(DataProblem.Kind) -> String {
  let question = questionText(text)
  if question.isEmpty { throw .emptyQuestion(turn: 1) }
  return question
}

private func add(_ reference: String, to references: inout [String]) throws(DataProblem.Kind) {
  if trimmed(reference).isEmpty { throw .missing("answer") }
  references.append(reference)
  try RecordLimit.references.check(references.count)
  try RecordLimit.textBytes.check(references.reduce(0) { $0 + $1.utf8.count })
}

/// Reads a model's answers to an evaluation set, by the name of their question or of its image.
///
/// It also reads COCO's results, and the output of `comd predict`. An answer of null is none.
///
/// - Throws: the first problem found, with file and record.
public func readAnswers(_ file: String) throws(DataProblem) -> [String: String] {
  var answers: [String: String] = [:]
  let expected = #"JSON Lines such as {"id": "1", "answer": "3"}"#
  let fields = ["answer", "text", "caption"]
  for next in JSONRecords(BufferedFile(file), expected: expected) {
    try next.read { numbered throws(DataProblem.Kind) in
      let record = numbered.value
      guard
        let id = ["id", "question_id", "image_id", "image"].first(where: { record[$0] != nil }),
        fields.contains(where: { record.member($0) != nil })
      else { throw .missing("id (or question_id, image_id, image) or answer (or text, caption)") }
      guard let field = fields.first(where: { record[$0] != nil }) else { return }
      var name = try record.text(id)
      // pandas writes a whole number as `7.0`.
      if case .literal? = record[id], name.hasSuffix(".0") { name.removeLast(2) }
      let answer = try record.text(field)
      let earlier = answers.updateValue(answer, forKey: name)
      guard earlier == nil || earlier == answer else {
        throw .unexpected("second, different answer to question \(name)", "only one")
      }
    }.get()
  }
  return answers
}

extension EvaluationSet {
  /// For each question, its key among these answers: its name or, if no other question is about its
  /// image, that image. Nil for a question without an answer.
  public func keys(in answers: [String: String]) -> [String?] {
    let questions = Dictionary(items.map { ($0.images, 1) }, uniquingKeysWith: +)
    return items.map { item in
      let image = item.images.count == 1 && questions[item.images] == 1 ? item.images : []
      return ([item.name] + image).first { answers[$0] != nil }
    }
  }
}
