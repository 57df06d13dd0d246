/// The file formats of evaluation sets. The raw value is the name in `cluster.yaml`.
public enum EvaluationFormat: String, Hashable, Sendable, CaseIterable {
  case scienceQA = "scienceqa"
  case seedBench = "seed-bench"
  case llavaTest = "llava"
  /// Same as `exactMatch`, named after the built-in example.
  case shapes
  case exactMatch = "exact-match"
  /// VLMEvalKit's TSV format.
  case table
  /// Images with their captions, as `CaptionFile` reads them.
  case captions
}
