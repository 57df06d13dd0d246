/// A problem in a user's file: which file, which record, what is wrong, and what to do.
public struct DataProblem: Error, Hashable, Sendable, CustomStringConvertible {
  public enum Kind: Error, Hashable, Sendable {
    /// The file cannot be opened or read; the system's message.
    case unreadable(String)
    /// The file has an unsupported format: its name and a remedy.
    case unsupportedFormat(String)
    /// The format of the file or record is unknown: the accepted formats, with an example.
    case unknownFormat(String)
    /// Bytes that are not text in this encoding, and the probable encoding if it can be guessed.
    case notText(String, probably: String?)
    /// Not JSON, or the file ends within a record.
    case notJSON(String)
    /// A record is larger, or has more of something, than comd reads.
    case overLimit(RecordLimit)
    /// JSON has too many values or levels: the limit, in words.
    case tooComplex(String)
    /// A required field is missing or empty.
    case missing(String)
    /// A field has an unexpected type or value: its name, and what is expected.
    case unexpected(String, String)
    /// The file has no record at all.
    case noRecords
    case emptyQuestion(turn: Int)
    case emptyAnswer(turn: Int)
    case emptyCaption
    /// The teacher's answer to this instruction is empty or only whitespace.
    case noAnswer(String)
    /// A filter rejected the teacher's answer to an instruction: its name, and the details.
    case filtered(by: String, String)
    /// The text has a placeholder for an image, but the record names none.
    case placeholderWithoutImage
    /// The record has more than one image: their number.
    case severalImages(Int)
    /// The image's file is not in the image folder.
    case imageMissing(String)
    /// No file has exactly this name, but several differ from it only in Unicode normalization.
    case imageAmbiguous(String)
    /// The image's path escapes the image folder.
    case imageOutside(String)
    /// The image's name is a web URL.
    case imageRemote(String)
    /// The file exists, but cannot be decoded completely as an image: its name, and why.
    case imageUnreadable(String, String)
    /// The text and its image exceed the model's context length.
    case tooLong(tokens: Int, limit: Int)
    /// The text is so far beyond the context length, in tokens, that it was not tokenized.
    case farTooLong(bytes: Int, limit: Int)
    /// The record is used without this many questions, which exceed the context length.
    case turnsTooLong(Int, of: Int)
    /// The record is used without the assistant message that precedes its first question.
    case greeting
    /// A row of comma-separated values has more or fewer fields than the header.
    case columns(Int, expected: Int)
    case unclosedQuote
    /// A row that names an image precedes the header, as after sorting all rows of a spreadsheet.
    case rowAboveHeader
    /// Text follows the quotation mark that closes a field.
    case afterQuote
  }

  public var file: String
  /// From 1, in the order of the file; nil if the problem concerns the whole file.
  public var record: Int?
  /// The line on which the record begins or the error is, counted from 1. It is nil if it is
  /// unknown.
  public var line: Int?
  public var kind: Kind

  public init(file: String, record: Int? = nil, line: Int? = nil, _ kind: Kind) {
    self.file = file
    self.record = record
    self.line = line
    self.kind = kind
  }

  /// The problem concerns one record or its image; the file's other records can still be used.
  public var isRecordProblem: Bool { record != nil }

  public var description: String {
    let place = [record.map { "record \($0)" }, line.map { "line \($0)" }]
      .compactMap(\.self).joined(separator: ", ")
    return (place.isEmpty ? file : "\(file), \(place)") + ": " + kind.description
  }
}

extension DataProblem.Kind {
  /// The category under which problems are counted. These strings are JSON keys: do not change
  /// them.
  public var topic: String {
    switch self {
    case .imageMissing, .imageAmbiguous: "the picture is missing"
    case .imageOutside, .imageRemote: "the picture lies elsewhere"
    case .imageUnreadable: "the picture cannot be read"
    case .severalImages: "several pictures"
    case .placeholderWithoutImage: "no picture is named"
    case .tooLong, .farTooLong, .turnsTooLong, .overLimit, .tooComplex: "too long"
    case .greeting: "starts with an assistant message"
    case .filtered(let filter, _): "filter: \(filter)"
    case .notText: "not in the encoding of the file"
    case .emptyQuestion, .emptyAnswer, .emptyCaption, .noAnswer: "empty"
    case .missing, .unexpected, .unknownFormat: "a field is missing or odd"
    case .unreadable, .unsupportedFormat, .notJSON, .noRecords, .columns, .unclosedQuote,
      .rowAboveHeader, .afterQuote:
      "broken"
    }
  }
}

extension DataProblem.Kind: CustomStringConvertible {
  public var description: String {
    switch self {
    case .unreadable(let reason): "cannot be read: \(reason)"
    case .unsupportedFormat(let form): "is \(form)"
    case .unknownFormat(let expected): "has an unrecognized format: expected \(expected)"
    case .notText(let encoding, nil):
      "is not valid \(encoding): save the file as UTF-8 (\"CSV UTF-8\" in Excel), or set "
        + "`data.encoding`"
    case .notText(let encoding, let likely?):
      "is not valid \(encoding), probably \(likely): save the file as \"CSV UTF-8\" in Excel, "
        + "convert it with `iconv -f \(likely) -t utf-8`, or set `data.encoding` to \(likely)"
    case .notJSON(let reason): "is not valid JSON: \(reason)"
    case .overLimit(let limit): "exceeds the limit of \(limit.most) \(limit.unit): \(limit.remedy)"
    case .tooComplex(let limit):
      "exceeds the limit for JSON, which is \(limit): remove the fields that comd does not read"
    case .missing(let field): "lacks \(abridged(field)), or it is empty: add it"
    case .unexpected(let field, let expected):
      "has an unexpected \(abridged(field)): expected \(expected)"
    case .noRecords: "contains no records: is it the right file?"
    case .emptyQuestion(let turn): "has an empty question in turn \(turn): remove or fill it in"
    case .emptyAnswer(let turn): "has an empty answer in turn \(turn): remove or fill it in"
    case .emptyCaption: "has an empty caption: remove the record"
    case .noAnswer(let question): "the answer to \"\(question)\" is blank"
    case .filtered(let filter, let details): "rejected by `filters.\(filter)`: \(details)"
    case .placeholderWithoutImage:
      "has a placeholder such as <image>, but no image: add `image` or remove the placeholder"
    case .severalImages(let count):
      "has \(count) images, but the models accept only one: keep one, or merge them"
    case .imageMissing(let name):
      "image \(shown(name)) was not found: paths are relative to the folder of images"
    case .imageAmbiguous(let name):
      "image \(shown(name)) was not found, but several files have the same name in a different "
        + "Unicode normalization: rename them"
    case .imageOutside(let name):
      "image \(shown(name)) is outside the image folder: add its folder "
        + "to `data.image_roots`"
    case .imageRemote(let name):
      "image \(shown(name)) is a URL: download it and use the file's path"
    case .imageUnreadable(let name, let reason):
      "image \(shown(name)) cannot be read: \(reason)"
    case .tooLong(let tokens, let limit):
      "has \(tokens) tokens, but the model's context length is \(limit): shorten it"
    case .farTooLong(let bytes, let limit):
      "has \(bytes) bytes of text, far more than the model's context length of \(limit) tokens: "
        + "shorten it"
    case .turnsTooLong(let count, let all):
      "\(count) of its \(all) questions exceed the model's context length; the others are used"
    case .greeting: "its assistant message before the first question; the rest is used"
    case .columns(let count, let expected):
      "has \(count) fields, but the header has \(expected): "
        + (count < expected ? "add the missing ones" : "quote fields that contain the separator")
    case .unclosedQuote: "opens a quotation mark that is never closed"
    case .rowAboveHeader: "has a row of data above the header: move the header to the top"
    case .afterQuote:
      "has text after a closing quotation mark: double the quotation marks inside a field"
    }
  }
}

/// A description that quotes a record, which may be of any length.
private func abridged(_ text: String) -> String {
  text.utf8.count <= 500 ? text : String(text.unicodeScalars.prefix(500)) + "…"
}

/// An image's name for display; a data URL is truncated.
private func shown(_ name: String) -> String {
  name.utf8.count <= 300 ? name : name.prefix(40) + "…"
}
