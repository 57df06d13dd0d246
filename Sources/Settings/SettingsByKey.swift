import Yams

/// Every value of a config file as a string, under its dotted key such as `finetune.batch_size`.
/// List entries use their index, as in `evaluate.0.path`.
///
/// - Throws: `YamlError` if the text is not valid YAML.
/// - Returns: at most 10,000 values, because YAML aliases can expand without bound.
public func settingsByKey(_ text: String) throws -> [String: String] {
  var found: [String: String] = [:]
  var left = 10_000
  func add(_ node: Node, _ path: [String]) {
    left -= 1
    if left < 0 { return }
    if let mapping = node.mapping {
      for (key, value) in mapping {
        add(value, path + [key.scalar?.string ?? "?"])
      }
    } else if let sequence = node.sequence {
      for (place, value) in sequence.enumerated() { add(value, path + ["\(place)"]) }
    } else {
      found[path.joined(separator: ".")] = node.scalar?.string
    }
  }
  if let root = try Yams.compose(yaml: text) { add(root, []) }
  return found
}
