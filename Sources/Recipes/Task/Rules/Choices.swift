import ComdBasics
import ComdMessages
import Foundation

/// The classes of a task, and their probabilities given a model's logprobs.
public struct Choices: Hashable, Sendable {
  public struct Invalid: Error, Hashable, CustomStringConvertible {
    public let description: String
  }

  public static let countRange = 2...1_000

  /// The exponent of the prior. It is below 1 because a full correction favors the rarest words too
  /// much. It is tuned for SmolVLM-500M on Imagenette.
  static let priorStrength = 0.8
  /// A model that gives a class this probability is not corrected.
  static let certainty = 0.9
  public static let nameBytesMax = 1_000

  public let names: [String]
  /// The replies that the model may give: each name, and the same with a capital first letter,
  /// which is how most models begin a reply.
  public let spellings: [String]
  /// For each spelling, the index of its name.
  private let owners: [Int]

  /// - Throws: `Invalid` for too few or too many names, an empty or overlong one, or a duplicate.
  public init(_ names: [String]) throws(Invalid) {
    guard Self.countRange.contains(names.count) else {
      let remedy = names.count < 2 ? "separate them by commas" : "merge classes, or use a schema"
      throw Invalid(
        description:
          "expected 2 to \(Self.countRange.upperBound) choices, got \(names.count); \(remedy)")
    }
    var seen = Set<String>()
    for name in names {
      if name.isEmpty { throw Invalid(description: "a choice is empty; remove it") }
      if name.utf8.count > Self.nameBytesMax {
        throw Invalid(description: "a choice has more than \(Self.nameBytesMax) bytes; shorten it")
      }
      guard seen.insert(name).inserted else {
        throw Invalid(description: "\(name.debugDescription) occurs more than once; keep one")
      }
    }
    let capitalized = names.map { $0.prefix(1).uppercased() + $0.dropFirst() }.enumerated()
      .filter { seen.insert($0.element).inserted }
    self.names = names
    spellings = names + capitalized.map(\.element)
    owners = names.indices + capitalized.map(\.offset)
  }

  func isDistribution(_ logprobs: [Float]) -> Bool {
    [names.count, spellings.count].contains(logprobs.count)
  }

  /// The index of the class that a model itself has chosen.
  ///
  /// An endpoint names one, which need not be the most probable. A local model only scores the
  /// spellings.
  ///
  /// - Precondition: the reply has the logprobs of the choices.
  func ownChoice(in reply: GenerationResult) -> Int {
    let scoresNames = reply.choiceLogprobs.count == names.count
    if scoresNames, let named = names.firstIndex(of: reply.text) { return named }
    let all = probabilities(reply.choiceLogprobs)
    return all.indices.reduce(0) { all[$1] > all[$0] ? $1 : $0 }
  }

  /// The probability of each class: that of its spellings together, divided by its prior.
  ///
  /// The most probable class is not corrected if the model is certain of it, or if it is the right
  /// answer about the images of the prior, which then shows no bias against it. That is a class
  /// such as "no" or "none of these", or one that the model is certain of there.
  ///
  /// - Parameters:
  ///   - logprobs: one for each spelling, or only for each name.
  ///   - prior: one for each class, from `prior(from:)`; nil leaves the model's bias in place.
  /// - Returns: one for each name; their sum is 1.
  /// - Source: contextual calibration, Zhao et al. 2021, section 5.
  public func probabilities(_ logprobs: [Float], prior: [Double]? = nil) -> [Double] {
    precondition(isDistribution(logprobs), "\(spellings.count) logprobs expected")
    var weights = [Double](repeating: 1e-100, count: names.count)
    for (owner, logprob) in zip(owners, logprobs) {
      weights[owner] += PortableMath.exp(Double(logprob))
    }
    let sum = weights.reduce(0, +)
    let raw = weights.map { $0 / sum }
    let best = raw.indices.reduce(0) { raw[$1] > raw[$0] ? $1 : $0 }
    guard let prior else { return raw }
    let isUnsure = raw[best] < Self.certainty
    let isUnsureOfPriorImages = prior[best] < PortableMath.pow(Self.certainty, Self.priorStrength)
    guard isUnsure, isUnsureOfPriorImages, !Self.meansNothing(names[best]) else { return raw }
    let corrected = zip(weights, prior).map(/)
    let total = corrected.reduce(0, +)
    return corrected.map { $0 / total }
  }

  /// The model's bias for each class: the geometric mean of its probability on images that show
  /// none of them, to the power of `priorStrength`. The user's own images would not do, as their
  /// classes are rarely balanced.
  ///
  /// - Parameter logprobs: (images, spellings), for `priorImage`s. A row is empty where an
  ///   endpoint gave no probabilities.
  /// - Returns: nil if more than half of the rows are empty.
  public func prior(from logprobs: [[Float]]) -> [Double]? {
    let rows = logprobs.filter(isDistribution).map { probabilities($0) }
    guard !rows.isEmpty, 2 * rows.count >= logprobs.count else { return nil }
    return names.indices.map { name in
      let logSum = rows.reduce(0) { $0 + PortableMath.log($1[name]) }
      return PortableMath.exp(Self.priorStrength * logSum / Double(rows.count))
    }
  }

  /// Whether a class stands for an absence or a remainder, such as "no defect" or "other".
  package static func meansNothing(_ name: String) -> Bool {
    let first = name.lowercased().prefix { $0.isLetter || $0 == "/" }
    return "no not none nothing neither other something unknown unclear empty absent false n/a"
      .split(separator: " ").contains(first)
  }
}
