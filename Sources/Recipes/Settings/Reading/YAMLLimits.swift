import CYaml

/// The limits of a YAML document.
///
/// They are checked on the events of Yams's own parser, before Yams builds a tree. An alias can
/// double the document with each line, and Yams expands the aliases in a key to compare it.
enum YAMLLimits {
  /// Of the file, and of its keys and values after its aliases have been expanded.
  static let bytesMax = 1 << 20
  /// Keys, values, lists and mappings, after the aliases have been expanded.
  static let nodesMax = 20_000
  static let depthMax = 64
  /// The parser compares each `%TAG` directive with all earlier ones.
  static let tagDirectivesMax = 100

  fileprivate static let tooDeep = "more than \(depthMax) levels of lists and mappings; remove some"

  /// Leaves syntax errors to Yams, which stops at the same place.
  static func check(_ text: String, file: String) throws(SettingsError) {
    func failure(_ problem: String, line: Int) -> SettingsError {
      SettingsError(problems: [SettingsProblem(file: file, line: line, kind: .syntax(problem))])
    }
    if text.utf8.ranges(of: "%TAG".utf8).count > tagDirectivesMax {
      throw failure("more than \(tagDirectivesMax) %TAG directives; remove them", line: 0)
    }
    var text = text
    if let excess = text.withUTF8(firstExcess) { throw failure(excess.problem, line: excess.line) }
  }

  private static func firstExcess(in bytes: UnsafeBufferPointer<UInt8>)
    -> (problem: String, line: Int)?
  {
    if bytes.isEmpty { return nil }
    // The parser keeps a pointer to itself.
    let parser = UnsafeMutablePointer<yaml_parser_t>.allocate(capacity: 1)
    yaml_parser_initialize(parser)
    defer {
      yaml_parser_delete(parser)
      parser.deallocate()
    }
    yaml_parser_set_encoding(parser, YAML_UTF8_ENCODING)
    yaml_parser_set_input_string(parser, bytes.baseAddress, bytes.count)

    var document = ExpandedDocument()
    var event = yaml_event_t()
    while yaml_parser_parse(parser, &event) == 1, event.type != YAML_NO_EVENT {
      defer { yaml_event_delete(&event) }
      document.add(event)
      if let problem = document.excess { return (problem, Int(event.start_mark.line) + 1) }
    }
    // The parser looks ahead, and may reach its own limit on brackets before it reports the first.
    guard parser.pointee.flow_level > depthMax else { return nil }
    return (tooDeep, Int(parser.pointee.problem_mark.line) + 1)
  }
}

/// The size that a document has so far, if its aliases are expanded.
private struct ExpandedDocument {
  private struct Size {
    var nodes = 0
    var bytes = 0
    /// The levels of lists and mappings; 0 for a scalar.
    var depth = 0
  }

  /// A list or a mapping that has not ended yet.
  private struct Collection {
    let anchor: String?
    let isMapping: Bool
    /// The document's size before it.
    let start: Size
    var depth = 1
    var children = 0
  }

  private var total = Size()
  private var unfinished: [Collection] = []
  private var anchored: [String: Size] = [:]
  private var hasCollectionAsKey = false

  /// The limit that it exceeds, if any.
  var excess: String? {
    if hasCollectionAsKey { return "a list or a mapping is used as a key; write a name" }
    if total.depth > YAMLLimits.depthMax { return YAMLLimits.tooDeep }
    if total.nodes > YAMLLimits.nodesMax {
      return "more than \(YAMLLimits.nodesMax) keys and values, with aliases expanded; remove some"
    }
    if total.bytes > YAMLLimits.bytesMax {
      return "more than \(YAMLLimits.bytesMax) bytes, with aliases expanded; shorten it"
    }
    return nil
  }

  mutating func add(_ event: yaml_event_t) {
    switch event.type {
    case YAML_SCALAR_EVENT:
      let scalar = event.data.scalar
      let size = Size(nodes: 1, bytes: Int(scalar.length) + byteCount(of: scalar.tag))
      count(size)
      finish(size, anchor: string(scalar.anchor))
    case YAML_ALIAS_EVENT:
      let size = string(event.data.alias.anchor).flatMap { anchored[$0] } ?? Size(nodes: 1)
      count(size)
      finish(size, anchor: nil)
    case YAML_SEQUENCE_START_EVENT:
      let start = event.data.sequence_start
      begin(anchor: string(start.anchor), tagBytes: byteCount(of: start.tag), isMapping: false)
    case YAML_MAPPING_START_EVENT:
      let start = event.data.mapping_start
      begin(anchor: string(start.anchor), tagBytes: byteCount(of: start.tag), isMapping: true)
    case YAML_SEQUENCE_END_EVENT, YAML_MAPPING_END_EVENT:
      guard let ended = unfinished.popLast() else { return }
      let size = Size(
        nodes: total.nodes - ended.start.nodes, bytes: total.bytes - ended.start.bytes,
        depth: ended.depth)
      finish(size, anchor: ended.anchor)
    default: break
    }
  }

  private mutating func begin(anchor: String?, tagBytes: Int, isMapping: Bool) {
    let collection = Collection(anchor: anchor, isMapping: isMapping, start: total)
    count(Size(nodes: 1, bytes: tagBytes, depth: 1))
    unfinished.append(collection)
  }

  private mutating func count(_ size: Size) {
    total.nodes += size.nodes
    total.bytes += size.bytes
    total.depth = max(total.depth, unfinished.count + size.depth)
  }

  /// Makes a complete node the next child of the innermost collection.
  private mutating func finish(_ size: Size, anchor: String?) {
    if let anchor { anchored[anchor] = size }
    guard var parent = unfinished.popLast() else { return }
    let isKey = parent.isMapping && parent.children.isMultiple(of: 2)
    if isKey, size.depth > 0 { hasCollectionAsKey = true }
    parent.depth = max(parent.depth, 1 + size.depth)
    parent.children += 1
    unfinished.append(parent)
  }
}

private func string(_ characters: UnsafeMutablePointer<yaml_char_t>?) -> String? {
  characters.map { String(cString: UnsafePointer($0)) }
}

private func byteCount(of characters: UnsafeMutablePointer<yaml_char_t>?) -> Int {
  string(characters)?.utf8.count ?? 0
}
