import Foundation

/// The benchmarks for which VLMEvalKit has a prompt or a metric of its own.
public enum Benchmark: Hashable, Sendable {
  /// MMBench and CCBench.
  case mmBench
  case mmmu, mmStar, ai2d, scienceQA, seedBench
  case textVQA, chartQA, docVQA, infoVQA, ocrVQA, gqa, ocrBench
  case mme, pope, hallusionBench, amber
  case other

  /// Identifies a table by its file name, as VLMEvalKit does: `DocVQA_VAL.tsv`.
  public init(file: String) {
    let words = URL(filePath: file).lastPathComponent.lowercased()
      .split { !$0.isLetter && !$0.isNumber }
    let found = words.lazy.compactMap { Self.names[$0] }.first ?? .other
    // The second version of OCRBench has other metrics.
    self = found == .ocrBench && words.contains("v2") ? .other : found
  }

  private static let names: [Substring: Benchmark] = [
    "mmbench": .mmBench, "ccbench": .mmBench, "mmmu": .mmmu, "mmstar": .mmStar, "ai2d": .ai2d,
    "scienceqa": .scienceQA, "seedbench": .seedBench, "textvqa": .textVQA, "chartqa": .chartQA,
    "docvqa": .docVQA, "infovqa": .infoVQA, "ocrvqa": .ocrVQA, "gqa": .gqa, "ocrbench": .ocrBench,
    "mme": .mme, "pope": .pope, "hallusionbench": .hallusionBench, "amber": .amber,
  ]

  /// The metric of all short answers; nil if it depends on the row.
  var metric: AnswerMetric? {
    switch self {
    case .textVQA: .vqaAccuracy
    case .chartQA: .relaxedAccuracy
    case .docVQA, .infoVQA: .anls
    case .ocrVQA: .caselessMatch
    case .gqa: .meanCaselessMatch
    case .ocrBench: .substring
    default: nil
    }
  }

  var isYesNo: Bool { [.mme, .pope, .hallusionBench, .amber].contains(self) }
}

/// How a reply is compared with a list of reference answers. The raw value is shown to the user.
public enum AnswerMetric: String, Hashable, Sendable {
  /// The references are the votes of annotators (Antol et al. 2015).
  case vqaAccuracy = "VQA accuracy"
  /// Average normalized Levenshtein similarity to the closest reference (Biten et al. 2019).
  case anls = "ANLS"
  /// Numbers within 5 %, other strings equal except for case (Masry et al. 2022).
  case relaxedAccuracy = "relaxed accuracy"
  case caselessMatch = "exact match, ignoring case"
  /// The score of `caselessMatch`, averaged over the references.
  case meanCaselessMatch = "mean exact match, ignoring case"
  /// The reply contains a reference, ignoring case (OCRBench, Liu et al. 2024).
  case substring = "substring match"
  /// The same for formulas: case counts, and spaces do not.
  case formula = "substring match of formulas"
  /// Any reference matches after normalization, or is a number within 5 %. Not in VLMEvalKit.
  case anyNear = "normalized match, numbers within 5 %"
}

/// The parts of a benchmark's question, from which each model family's prompt is built.
public struct BenchmarkQuestion: Hashable, Sendable {
  public var benchmark: Benchmark
  /// The hint that the benchmark gives with the question. It is empty if there is none.
  public var hint: String
  /// The text of the question, without the hint and the choices.
  public var question: String
}
