public import ComdTaskRules

/// A frozen student's answers about the files of a folder, each known by its index.
///
/// It stores columns, and each distinct answer once, so that a classifier's answer takes 16 bytes.
public struct PredictedFolder: Sendable {
  /// The content of each file.
  public private(set) var contents: [ContentID] = []
  /// For each file, the student's estimate of the probability that the teacher agrees. It decides
  /// what a certificate costs, but not whether it holds.
  public private(set) var confidences: [Float] = []
  /// For the classes with a recall target: the student's probability of the class, for each file.
  private(set) var classProbabilities: [String: [Float]]
  private var answerNumbers: [Int32] = []
  private var distinctAnswers: [String?] = []
  private var numberOfAnswer: [String?: Int32] = [:]

  public init(recallClasses: [String] = []) {
    classProbabilities = recallClasses.reduce(into: [:]) { $0[$1] = [] }
  }

  public var count: Int { contents.count }

  /// Adds a file.
  ///
  /// - Parameters:
  ///   - answer: as `TaskAnswer.text`; nil if the student's reply is invalid.
  ///   - probability: the student's probability of a class.
  public mutating func append(
    content: ContentID, answer: String?, confidence: Float, probability: (String) -> Float
  ) {
    let number = numberOfAnswer[answer] ?? Int32(distinctAnswers.count)
    if number == distinctAnswers.count {
      numberOfAnswer[answer] = number
      distinctAnswers.append(answer)
    }
    contents.append(content)
    answerNumbers.append(number)
    confidences.append(confidence)
    for name in Array(classProbabilities.keys) {
      classProbabilities[name]?.append(probability(name))
    }
  }

  /// The student's answer about a file; nil if its reply is invalid.
  public func answer(about index: Int) -> String? { distinctAnswers[Int(answerNumbers[index])] }

  /// The student's probability that its answer about a file is an error.
  ///
  /// - Parameter recallClass: nil if every disagreement is an error; otherwise only a missed image
  ///   of this class is.
  func errorScore(of index: Int, recallClass: String?) -> Float {
    let answer = answer(about: index)
    guard let recallClass else { return answer == nil ? 1 : 1 - confidences[index] }
    return answer == recallClass ? 0 : classProbabilities[recallClass]?[index] ?? 0
  }
}
