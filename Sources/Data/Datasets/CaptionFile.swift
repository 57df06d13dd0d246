import ComdBasics
public import ComdMessages

/// An image's name and its caption.
public struct CaptionRecord: Hashable, Sendable {
  /// From 1, in the order of the file.
  public var number: Int
  public var line: Int
  /// A path relative to the image folder, or the image itself as a data URL (`inlineImage`).
  public var image: String
  public var caption: String
}

/// Reads image-caption pairs, one at a time. The file's first byte determines its format.
///
/// - JSON, an array or JSON Lines: `{"image", "caption"}`; or LLaVA's conversations, where the
///   first answer is the caption; or COCO's captions.
/// - Comma- or tab-separated values with a header that names `image` and `caption`, as in
///   Flickr8k's `captions.txt`.
///
/// Other common names for `image` and `caption` are accepted, too, such as `file_name` and `text`
/// in Hugging Face's `metadata.csv`.
public struct CaptionFile: Sequence, IteratorProtocol {
  private enum Source {
    case json(JSONRecords)
    case csv(CSVRecords)
  }

  private static let expected =
    #"JSON such as {"image": "1.jpg", "caption": "A dog"}, or CSV with the header image,caption"#
  static let imageNames = [
    "image", "images", "image_path", "image_name", "file_name", "filename", "path",
  ]
  private static let captionNames = ["caption", "text", "blip_caption", "caption_text", "comment"]

  private var source: Source
  /// COCO refers to images by number; a list before the captions has their file names.
  private(set) var cocoNames: [String: String] = [:]

  /// - Parameter encoding: used if the file is neither UTF-8 nor UTF-16.
  public init(_ file: String, encoding: TextEncoding = .utf8) {
    var bytes = BufferedFile(file, encoding: encoding)
    source =
      bytes.isJSON()
      ? .json(JSONRecords(bytes, expected: Self.expected))
      : .csv(
        CSVRecords(
          bytes, columns: [Self.imageNames, Self.captionNames], expected: Self.expected))
  }

  public mutating func next() -> Result<CaptionRecord, DataProblem>? {
    switch source {
    case .json(var records):
      let next = records.next()
      if let header = records.takeHeader() { cocoNames = fileNames(header) }
      source = .json(records)
      return next?.read { record throws(DataProblem.Kind) in
        try checked(pair(record.value), in: record)
      }
    case .csv(var records):
      let next = records.next()
      source = .csv(records)
      return next?.read { row throws(DataProblem.Kind) in
        try checked((row.value[0], row.value[1]), in: row)
      }
    }
  }

  private func checked(
    _ pair: (image: String, caption: String), in record: Numbered<some Any>
  ) throws(DataProblem.Kind) -> CaptionRecord {
    guard !pair.image.isEmpty else { throw .missing("image") }
    try RecordLimit.textBytes.check(pair.caption.utf8.count)
    let text = questionText(pair.caption)
    guard !text.isEmpty else { throw .emptyCaption }
    return CaptionRecord(number: record.number, line: record.line, image: pair.image, caption: text)
  }

  private func pair(_ record: JSONValue) throws(DataProblem.Kind) -> (String, String) {
    if record["conversations"] != nil || record["messages"] != nil {
      let messageList = try MessageList(record)
      guard let image = messageList.images.first else { throw .missing("image") }
      if messageList.images.count > 1 { throw .severalImages(messageList.images.count) }
      guard let answer = messageList.entries.first(where: { $0.message.role == .assistant }) else {
        throw .missing("caption")
      }
      return (image, answer.message.text)
    }
    var image = try record.image(in: Self.imageNames)
    if image == nil, let number = record["image_id"]?.name {
      image = cocoNames[number]
      if image == nil {
        throw .missing("the file name of image \(number) in an `images` list before the captions")
      }
    }
    guard let image else { throw .missing("image") }
    for name in Self.captionNames {
      if let value = record[name] {
        guard let text = value.text else { throw .unexpected(name, "a single string") }
        return (image, text)
      }
    }
    throw .missing("caption")
  }
}

/// File names by image number, from COCO's list `images`.
private func fileNames(_ header: JSONValue) -> [String: String] {
  var names: [String: String] = [:]
  for image in header["images"]?.list ?? [] {
    if let number = image["id"]?.name { names[number] = image["file_name"]?.text }
  }
  return names
}
