import ComdBasics
public import ComdMessages
import Foundation

/// The answer that is given for an image.
public struct LabelRecord: Hashable, Sendable {
  /// Who gave it: a model if it is the `answer` of a prediction.
  public enum Source: String, Sendable { case human, teacher, student }

  /// Nil for an image in a class folder.
  public var line: Int?
  public var image: String
  /// Text; for a JSON object or array, its JSON text.
  public var label: String
  public var source = Source.human
  /// The start of the image's SHA-256 in hex, if comd wrote the record.
  public var digest: String?
}

/// Reads labels from CSV, JSON Lines, a JSON array, or a folder that has one folder for each class.
///
/// The class folders may be in `train/` and other splits. Label Studio's exports are read, too.
/// Records with an empty label are omitted: they are not labeled yet.
///
/// - Parameters:
///   - encoding: used if the file is neither UTF-8 nor UTF-16.
///   - isLabel: tells the class `train` from the split of that name.
/// - Returns: a record or a problem for each label. Images of class folders have absolute paths.
public func readLabels(
  _ path: String, encoding: TextEncoding = .utf8, isLabel: (String) -> Bool = { _ in true }
)
  -> [Result<LabelRecord, DataProblem>]
{
  if isFolder(path) { return classFolders(path, isLabel) }
  let expected =
    #"CSV with the header image,label, or JSON such as {"image": "1.jpg", "label": "a"}"#
  var bytes = BufferedFile(path, encoding: encoding)
  var records: [Result<LabelRecord, DataProblem>] = []
  if bytes.isJSON() {
    records = JSONRecords(bytes, expected: expected).map { next in
      next.read { numbered throws(DataProblem.Kind) in
        let record = try LabelRecord(numbered)
        try RecordLimit.textBytes.check(record.label.utf8.count)
        try RecordLimit.pathBytes.check(record.image.utf8.count)
        return record
      }
    }
  } else {
    let columns = [CaptionFile.imageNames + idNames, labelNames]
    var rows = CSVRecords(
      bytes, columns: columns, optional: ["source", "label", "answer"], expected: expected)
    while let row = rows.next() {
      records.append(row.map { LabelRecord(row: $0, allFields: rows.allFields) })
    }
  }
  return records.filter { (try? $0.get()).map { !trimmed($0.label).isEmpty } ?? true }
}

private let labelNames = [
  "label", "answer", "class", "category", "choice", "transcription", "text", "tags", "labels",
]

/// The columns that name an image, mostly without its extension, if there is no other.
private let idNames = ["image_id", "id"]

/// The image that an ID stands for. A number may only count the rows, so the name of an image file
/// in any other field takes precedence.
private func imageName(id: String, otherFields: @autoclosure () -> [String]) -> String {
  func isShort(_ text: String) -> Bool { text.utf8.count <= RecordLimit.pathBytes.most }
  guard isShort(id), let digits = trimmed(id).wholeMatch(of: /([0-9]+)(\.0)?/)?.1 else { return id }
  let file = otherFields().first { field in
    isShort(field) && hasImageExtension(field) && !field.utf8.contains(UInt8(ascii: ":"))
  }
  return file ?? String(digits)
}

extension LabelRecord {
  /// - Parameter row: the image, the label or answer, and then `source`, `label` and `answer`.
  fileprivate init(row: Numbered<[String]>, allFields: @autoclosure () -> [String]) {
    let label = row.value[1]
    let image = imageName(id: row.value[0], otherFields: allFields().filter { $0 != label })
    self.init(line: row.line, image: image, label: label)
    // As in JSON, a label that someone has added overrides the answer and its source.
    guard row.value[3].isEmpty, let source = Source(rawValue: trimmed(row.value[2])) else { return }
    self.source = source
    if label.isEmpty { self.label = row.value[4] }
  }

  fileprivate init(_ numbered: Numbered<JSONValue>) throws(DataProblem.Kind) {
    let record = numbered.value
    let line = numbered.line
    // Label Studio's task: the latest annotation that was not skipped counts.
    if let data = record["data"], case .array(let annotations) = record["annotations"] {
      guard let image = try data.image(in: CaptionFile.imageNames) else { throw .missing("image") }
      let latest = annotations.last { $0["was_cancelled"] != .bool(true) }
      let results = latest?["result"]?.list ?? []
      let values = results.compactMap { $0["value"]?["choices"] ?? $0["value"]?["text"] }
      let texts = values.flatMap { $0.list ?? [$0] }
      self.init(line: line, image: image, label: texts.compactMap(\.text).joined(separator: ", "))
      return
    }
    var otherFields: [String] = []
    if case .object(let members) = record {
      otherFields = members.filter { !labelNames.contains($0.name) }.compactMap(\.value.text)
    }
    let id = idNames.compactMap { record[$0]?.name }.first.map {
      imageName(id: $0, otherFields: otherFields)
    }
    guard let image = try record.image(in: CaptionFile.imageNames) ?? id else {
      throw .missing("image")
    }
    guard let name = labelNames.first(where: { record.member($0) != nil }) else {
      throw .missing("label")
    }
    let text = record[name].map {
      $0.name ?? String(decoding: $0.encoded(indented: false), as: UTF8.self)
    }
    // A label that someone has added to a prediction overrides its answer.
    let source = name == "answer" ? record["source"]?.text : nil
    self.init(
      line: line, image: image, label: text ?? "", source: source.flatMap(Source.init) ?? .human,
      digest: record["digest"]?.text)
  }
}

private let splitNames: Set = [
  "train", "training", "val", "valid", "validation", "dev", "test", "testing",
]

private func classFolders(_ path: String, _ isLabel: (String) -> Bool) -> [Result<
  LabelRecord, DataProblem
>] {
  do {
    // Images beside the class folders have no label.
    return try ImageListing(folder: path).images.compactMap { name in
      var folders = name.text.split(separator: "/").dropLast().map(String.init)[...]
      if let first = folders.first, splitNames.contains(first.lowercased()),
        !isLabel(first) || folders.dropFirst().first.map(isLabel) == true
      {
        folders.removeFirst()
      }
      guard var label = folders.first else { return nil }
      // `--format links` percent-encodes what a folder's name cannot contain.
      if let decoded = label.removingPercentEncoding, decoded != label, isLabel(decoded) {
        label = decoded
      }
      return .success(LabelRecord(image: path + "/" + name.text, label: label))
    }
  } catch {
    return [.failure(error)]
  }
}
