public import ComdMessages
import Foundation

/// An image that a task's student is trained on.
public struct TrainingImage: Hashable, Sendable {
  /// Training images are numbered from 1, in the order in which the run has chosen them.
  public var number: Int
  /// The first iteration that trains on it.
  public var iteration: Int
  /// The path relative to the folder of images, or an absolute one for a labeled image outside it.
  public var name: String
  public var digest: Digest
  /// The user's label, which takes the place of the teacher's answer.
  public var label: String?

  public init(number: Int, iteration: Int, name: String, digest: Digest, label: String?) {
    self.number = number
    self.iteration = iteration
    self.name = name
    self.digest = digest
    self.label = label
  }
}

extension [TaskSplit.Item] {
  /// These images as the training images that an iteration adds to `earlier` ones.
  public func numbered(after earlier: Int, iteration: Int) -> [TrainingImage] {
    zip(self, (earlier + 1)...).map { item, number in
      TrainingImage(
        number: number, iteration: iteration, name: item.name, digest: item.digest,
        label: item.label?.text)
    }
  }
}

/// A training image with the answer that the student should give.
public struct TaskExample: Hashable, Sendable {
  public var image: TrainingImage
  /// The answer in its canonical form: see `TaskAnswer.text`.
  public var answer: String
  /// Whether a free-text answer has reached the token limit.
  public var isTruncated = false
  /// The teacher's probability of each choice; empty if they are unknown.
  public var probabilities: [Float] = []
  /// The logprob of the choice, or else of each token; empty if they are unknown.
  public var logprobs: [Float] = []

  /// The example that an image's label makes; nil if it has none.
  public init?(labeled image: TrainingImage) {
    guard let label = image.label else { return nil }
    self.image = image
    answer = label
  }

  /// The example that the teacher's reply makes; nil if the reply is invalid or a refusal.
  ///
  /// - Parameter prior: the teacher's bias among the choices, for which its answer is corrected.
  public init?(
    _ image: TrainingImage, reply: GenerationResult, to task: ImageTask, prior: [Double]?
  ) {
    guard let valid = task.answer(in: reply, prior: prior) else { return nil }
    self.image = image
    answer = valid.text
    // A choice or a document is complete even at the token limit.
    isTruncated = task.answer == .text && valid.isTruncated
    probabilities = valid.probabilities.map { Float($0) }
    logprobs =
      valid.probabilities.max().map { [Float(logprob: PortableMath.log($0))] } ?? reply.logprobs
  }
}

/// What an image file contains: the first 64 bits of its SHA-256. Answers belong to the content,
/// so they follow a file that is moved, renamed or copied.
public typealias ContentID = UInt64
