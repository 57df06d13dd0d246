import ComdDistillation

/// The filters between the teacher's answers and the training data: `filters` in `cluster.yaml`.
///
/// They are not pinned: a user can correct them and resume without paying for answers again.
public struct FilterSettings: Hashable, Sendable {
  /// The threshold of each enabled `AnswerFilter`, by name; 0 if it has none.
  public var thresholds = AnswerFilter.defaults
  /// A shell command that filters the answers which have passed the built-in filters.
  public var command: String?
  /// The folder in which the command runs: that of the config file.
  public var commandFolder = "."
  public init() {}
}

func readFilters(_ section: Section, _ places: PathResolver) -> FilterSettings {
  var filters = FilterSettings()
  for filter in AnswerFilter.all {
    let parser = ValueParser<Double?>(
      allowed: filter.hasThreshold ? "a number from 0 to 1, or false" : "true or false"
    ) { text in
      if text == "false" { return .some(nil) }
      if !filter.hasThreshold { return text == "true" ? .some(0) : .none }
      return Double(text).flatMap { (0...1).contains($0) ? .some($0) : .none }
    }
    section.take(filter.name, parser, into: &filters.thresholds[filter.name])
  }
  filters.command = section.value("command", .text)
  if filters.command != nil { filters.commandFolder = places.resolved(".") }
  return filters
}

extension FilterSettings {
  /// The built-in filters as lines of a config file.
  func lines(commented: Bool) -> [String] {
    AnswerFilter.all.map { filter in
      let value = thresholds[filter.name].map { filter.hasThreshold ? "\($0)" : "true" } ?? "false"
      return "  \(filter.name): \(value)" + (commented ? "   # \(filter.summary)" : "")
    }
  }
}
