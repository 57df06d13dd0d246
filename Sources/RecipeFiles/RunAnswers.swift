import CoordinatorRuntime
import Distillation
package import Domain
import Foundation
import Settings
package import Store
import Tasks

/// The answers of a finished task's run, by image, for `comd label` and `comd review`.
package struct RunAnswers: Codable, Sendable {
  package struct Image: Codable, Sendable {
    /// Relative to `folder`, or absolute.
    package var name: String
    package var digest: Digest
    /// Each is nil if there is no valid one. The student is not asked about its training images.
    package var teacher: String?
    package var student: String?
    package var label: String?
    /// True if the teacher was asked, but its reply is invalid or truncated.
    package var isIncomplete: Bool?

    package init(name: String, digest: Digest) { (self.name, self.digest) = (name, digest) }
  }

  static let fact = "answers"

  /// The folder of images.
  package var folder: String
  package var seed: UInt64
  /// The random sample, with one image of each group, in the order in which they were drawn.
  package var validation: [Image]
  /// The other images that are not trained on.
  package var evaluated: [Image]
  package var training: [Image]

  package var all: [Image] { validation + evaluated + training }

  /// Nil unless the run has a task, and is finished.
  package static func read(from store: RunStore) throws -> RunAnswers? {
    try store.largeValue(fact)
  }
}

extension TaskResults {
  func runAnswers() throws -> RunAnswers {
    func image(_ item: TaskSplit.Item, teacher: String?, student: String? = nil) -> RunAnswers.Image
    {
      var image = RunAnswers.Image(name: item.name, digest: item.digest)
      let isHuman = item.label?.isHuman == true
      (image.teacher, image.student) = (teacher ?? (isHuman ? nil : item.label?.text), student)
      image.label = isHuman ? item.label?.text : nil
      return image
    }
    let taught = try teacherAnswers(upTo: settings.method.iterations).reduce(
      into: [Digest: String]()
    ) {
      $0[$1.instruction.images[0]] = $1.answer
    }
    var answers = RunAnswers(
      folder: settings.data.images, seed: settings.method.seed, validation: [], evaluated: [],
      training: try store.split(of: plan).training.map { image($0, teacher: taught[$0.digest]) })
    var groups = Set<Int>()
    for row in try evaluatedImages() {
      let isIndependent =
        row.isValidation && row.image.group.map { groups.insert($0).inserted } ?? true
      let own = image(row.image, teacher: row.teacher, student: row.student?.text)
      if isIndependent { answers.validation.append(own) } else { answers.evaluated.append(own) }
    }
    return answers
  }
}

extension RunStore {
  /// What `comd review` has found; it is part of the verdict.
  package static let reviewFact = "review"
}
