import ComdBasics

/// A multi-label field: an array whose items are values of an enum.
struct TagField {
  /// The field's path in the schema. It is empty if the array is the whole answer.
  let path: [String]
  /// The name of each tag, such as `tags: litter`, by its JSON text.
  private let names: [[UInt8]: String]

  var tags: [String] { names.values.sorted() }

  /// The multi-label fields at this place of a schema, and in the objects below it.
  static func all(at place: SchemaPlace, path: [String] = []) -> [TagField] {
    var names: [[UInt8]: String] = [:]
    let prefix = path.isEmpty ? "" : path.joined(separator: ".") + ": "
    for text in place.isSequence ? [] : place.item.literals {
      switch try? JSONParser.parse(text, .strict) {
      case .string(let tag)?: names[text] = prefix + tag
      case .integer(let tag)?: names[text] = prefix + String(tag)
      default: continue
      }
    }
    let own = names.isEmpty ? [] : [TagField(path: path, names: names)]
    return own + place.propertyNames.flatMap { all(at: place.member($0), path: path + [$0]) }
  }

  /// The names of the tags that a document has in this field.
  func tags(in document: JSONValue) -> [String] {
    let value = path.reduce(document) { $0.member($1) ?? .null }
    guard case .array(let items) = value else { return [] }
    return items.compactMap { names[$0.encoded(indented: false)] }
  }
}

extension Verdict {
  /// One tag of a multi-label field, on the validation set and against the teacher.
  public struct Tag: Codable, Equatable, Sendable {
    /// The field and the tag, such as `tags: litter`.
    public var name: String
    /// The fraction of the images with this tag from the student that also have it from the
    /// teacher.
    public var precision: Proportion
    /// The fraction of the images with this tag from the teacher that also have it from the
    /// student.
    public var recall: Proportion
    /// The number of training images that have the tag.
    public var examples: Int
  }
}

extension AnswerClasses {
  /// Measures the precision and the recall of each tag.
  ///
  /// - Parameter rows: the validation images that the teacher has answered.
  func measureTags(_ rows: [EvaluatedImage], training: [String]) -> [Verdict.Tag] {
    if tags.isEmpty { return [] }
    let expected = rows.map { classes(of: $0.teacher) }
    let given = rows.map { classes(of: $0.student?.text) }
    let trained = training.map { classes(of: $0) }
    return tags.map { tag in
      func share(of all: [Set<String>], confirmedBy other: [Set<String>]) -> Verdict.Proportion {
        let tagged = rows.indices.filter { all[$0].contains(tag) }
        return Verdict.Proportion(
          count: tagged.count { other[$0].contains(tag) }, total: tagged.count,
          effective: effectiveCount(ofGroups: tagged.map { rows[$0].image.group }))
      }
      return Verdict.Tag(
        name: tag, precision: share(of: given, confirmedBy: expected),
        recall: share(of: expected, confirmedBy: given),
        examples: trained.count { $0.contains(tag) })
    }
  }
}
