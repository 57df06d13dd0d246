import Yams

/// Every value of a settings file as text, under its dotted key such as `finetune.epochs`; entries of a
/// list have their numbers, as in `evaluate.0.path`.
///
/// - Throws: `YamlError` if the text is no YAML.
/// - Returns: not more than 10,000 values: aliases can make a short text endless.
public func settingsByKey(_ text: String) throws -> [String: String] {
  var found: [String: String] = [:]
  var left = 10_000
  func add(_ node: Node, _ path: [String]) {
    left -= 1
    if left < 0 { return }
    if let mapping = node.mapping {
      for (key, value) in mapping { add(value, path + [key.scalar?.string ?? "?"]) }
    } else if let sequence = node.sequence {
      for (place, value) in sequence.enumerated() { add(value, path + ["\(place)"]) }
    } else {
      found[path.joined(separator: ".")] = node.scalar?.string
    }
  }
  if let root = try Yams.compose(yaml: text) { add(root, []) }
  return found
}
