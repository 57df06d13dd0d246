import BlobStore
import CoordinatorRuntime
import Domain
import Foundation
import JSON
import Locks
import RecipeFiles
import Store
import Tasks

/// Performs a `Certifier` on a student's predictions for a folder.
///
/// The images that a call finds new are a *batch*, with a certificate of its own. Every call
/// repeats the decisions for all batches from their start, and asks only what it has not asked
/// before.
final class FolderCertification: Sendable {
  struct TeacherNeeded: Error {}

  struct Batch: Sendable {
    var certificate: Certificate
    /// The lines whose image was drawn at random.
    var drawn: Set<Int> = []
  }

  /// The answers of a teacher or a person, by the start of their image's digest.
  private struct Known {
    private var indices: [UInt64: Int32] = [:]
    private var texts: [String] = []
    private var places: [String: Int32] = [:]

    /// The images without a valid answer.
    var refused: Set<String> = []

    var count: Int { indices.count + refused.count }

    subscript(digest: String) -> String? {
      UInt64(digest, radix: 16).flatMap { indices[$0] }.map { texts[Int($0)] }
    }

    /// Most tasks have few different answers, so each is kept once.
    mutating func add(_ text: String?, _ digest: String) {
      guard let text, let key = UInt64(digest, radix: 16) else { return }
      if places[text] == nil {
        places[text] = Int32(texts.count)
        texts.append(text)
      }
      indices[key] = places[text]
    }

    /// - Parameter reply: nil if it is not a valid answer.
    mutating func record(_ reply: String?, _ digest: String) {
      if reply == nil { refused.insert(digest) } else { add(reply, digest) }
    }
  }

  private let task: ImageTask
  private let images: String
  private let lines: StudentLines
  private let batches: [Range<Int>]
  private let targets: (agreement: Double, recall: [String: Double])
  private let seed: UInt64
  /// Undone for a frozen classifier. Cross-validation has calibrated it on more images than the
  /// validation set has.
  private let scaling: PlattScaling?
  /// From before the student was frozen.
  private let (taught, labels): (Known, Known)
  /// What has been asked since, in this call or another, and its file.
  private let asked: Mutex<(answers: Known, file: PredictionFile)>
  private let requestsMax: Int
  private let reporter: Reporter

  /// - Parameter limit: the requests in all, and those that an endpoint's budget leaves now.
  init(
    _ task: ImageTask, _ card: TaskCard, images: String, predictions: String, _ run: RunAnswers,
    targets: (agreement: Double, recall: [String: Double]), store: RunStore,
    limit: (all: Int, left: Int?), _ reporter: Reporter
  ) throws {
    (self.task, self.images, self.targets, self.reporter) = (task, images, targets, reporter)
    let lines = try StudentLines(predictions, isDocument: task.schema != nil)
    let earlier: [Int] = try store.value(Self.batchesFact) ?? []
    let ends = Set(earlier.filter { (1..<lines.count + 1).contains($0) } + [lines.count]).sorted()
    try store.setValue(Self.batchesFact, ends)
    (self.lines, batches) = (lines, zip([0] + ends, ends).map { $0..<$1 })
    var random = SeededRandom(seed: run.seed, "certificate")
    (seed, scaling) = (random.next(), card.features.map { _ in PlattScaling(card.validation) })
    var (taught, labels, asked) = (Known(), Known(), Known())
    for image in run.all {
      taught.add(image.teacher, image.digest.abbreviated)
      labels.add(image.label, image.digest.abbreviated)
    }
    let file = try PredictionFile(store.folder + "/label/teacher.jsonl", settings: [:]) {
      _, members in
      guard let line = StudentLines.Line(members, isDocument: task.schema != nil) else {
        return false
      }
      asked.record(line.isValid ? line.answer : nil, line.digest)
      return true
    }
    requestsMax = max(0, min(limit.all - taught.count, limit.left.map { $0 + asked.count } ?? .max))
    (self.taught, self.labels) = (taught, labels)
    self.asked = Mutex((asked, file))
  }

  /// Where each batch ends, in lines of the predictions.
  private static let batchesFact = "label_batches"

  /// Takes the lines of changed images out of their batches: they now belong to a new one.
  static func remove(lines: [Int], in folder: String) throws {
    let store = try RunStore(folder: folder)
    defer { store.close() }
    let ends: [Int] = try store.value(batchesFact) ?? []
    try store.setValue(batchesFact, ends.map { end in max(0, end) - lines.count { $0 < end } })
  }

  /// Nil for an image that has been removed since it was predicted.
  private func line(_ index: Int) throws -> StudentLines.Line? {
    let line = try lines[index]
    return access(images + "/" + line.image, F_OK) == 0 ? line : nil
  }

  private func confidence(of line: StudentLines.Line) -> Double {
    scaling?.inverse(line.confidence) ?? line.confidence
  }

  // MARK: Certifying

  /// - Throws: `TeacherNeeded` if there is none, and an answer is missing.
  func certify(asking teacher: TaskModel?) async throws -> [Batch] {
    var (results, left) = ([Batch](), requestsMax)
    for batch in batches {
      var (certifier, indices) = try certifier(of: batch, limit: left)
      var (drawn, count, isSpent) = (Set<Int>(), 0, false)
      let progress = (teacher == nil ? Reporter { _ in } : reporter).progress(
        "certifying", unit: "requests", total: nil)
      while !isSpent, case let round = certifier.nextRound(), !round.isEmpty {
        progress.update(count, of: count + max(round.count, min(left - count, certifier.forecast)))
        // In parts, so that memory does not grow with a round.
        for start in stride(from: 0, to: round.count, by: 1_000) where !isSpent {
          let part = Array(round[start...].prefix(1_000))
          let outcomes = try await Reporter { _ in }.map(
            part.map { Int(indices[$0]) }, "", unit: ""
          ) { [self] in
            try await outcome(ofLine: $0, asking: teacher)
          }
          // A sample is random only without gaps.
          for (image, outcome) in zip(part, outcomes) where !isSpent {
            guard let outcome else {
              isSpent = true
              continue
            }
            certifier.add(outcome, about: image)
            if certifier.isDrawing { drawn.insert(Int(indices[image])) }
            count += 1
          }
        }
      }
      if count > 0 { progress.update(count, of: count, isFinal: true) }
      left = isSpent ? 0 : left - count
      results.append(Batch(certificate: certifier.certificate, drawn: drawn))
    }
    return results.filter { $0.certificate.images > 0 }
  }

  /// - Returns: also the line of each of its images.
  private func certifier(of batch: Range<Int>, limit: Int) throws -> (Certifier, [Int32]) {
    var (indices, errors, keys, answered) = ([Int32](), [Float](), [UInt64](), 0)
    var recalls = targets.recall.sorted(by: <).map { Certifier.Recall($0, target: $1) }
    for index in batch {
      try Task.checkCancellation()
      guard let line = try line(index), labels[line.digest] == nil else { continue }
      if let answer = taught[line.digest] {
        answered += 1
        for own in recalls.indices where recalls[own].name == answer { recalls[own].known += 1 }
        continue
      }
      indices.append(Int32(index))
      errors.append(line.isValid ? Float(1 - confidence(of: line)) : Certifier.invalid)
      keys.append(randomKey(of: line.image, seed: seed))
      for (own, name) in recalls.map(\.name).enumerated() {
        recalls[own].probabilities.append(
          line.answer == name ? -1 : Float(line.probability(of: name)))
      }
    }
    let certifier = Certifier(
      errors: errors, keys: keys, answered: answered, agreement: targets.agreement,
      recalls: recalls,
      limit: limit < errors.count ? limit : nil)
    return (certifier, indices)
  }

  /// Nil if the budget is spent.
  private func outcome(ofLine index: Int, asking teacher: TaskModel?) async throws
    -> Certifier.Outcome?
  {
    let line = try lines[index]
    func outcome(_ answer: String) -> Certifier.Outcome {
      .answer(answer, agrees: line.isValid && task.agree(answer, line.answer))
    }
    if let known = asked.withLock({ $0.answers[line.digest] }) { return outcome(known) }
    if asked.withLock({ $0.answers.refused.contains(line.digest) }) { return .unanswered }
    guard let teacher else { throw TeacherNeeded() }
    var answer: String?
    do {
      guard let image = try? InputImage(file: images + "/" + line.image),
        image.digest.abbreviated == line.digest
      else { throw ComdError.failed("\(images)/\(line.image) has changed; rerun the command") }
      answer = try await teacher.answer(image).answer.text
    } catch ComdError.unanswered(let problem) {
      reporter.warning("the teacher gave no answer about \(problem)")
    } catch Budget.End.spent, Budget.End.requests {
      return nil
    }
    let members: [(String, JSONValue)] = [
      ("image", .string(line.image)), ("answer", answer.map(task.value(of:)) ?? .null),
      answer == nil ? ("invalid", .bool(true)) : ("source", .string("teacher")),
      ("digest", .string(line.digest)),
    ]
    try asked.withLock {
      try $0.file.append(.members(members))
      $0.answers.record(answer, line.digest)
    }
    return answer.map(outcome) ?? .unanswered
  }

  // MARK: The output

  /// Passes on each image's line, and counts it.
  func write(
    _ batches: [Batch], into summary: inout LabelSummary,
    _ append: ([(String, JSONValue)]) throws -> Void
  ) throws {
    let (asked, hasClasses) = (asked.withLock { $0.answers }, task.heads != nil)
    for index in 0..<lines.count {
      try Task.checkCancellation()
      guard let line = try line(index) else { continue }
      let (label, teacher) = (labels[line.digest], taught[line.digest] ?? asked[line.digest])
      let (answer, isOwn) = (label ?? teacher ?? line.answer, label == nil && teacher == nil)
      let source = isOwn ? "student" : label == nil ? "teacher" : "human"
      let isMissing = isOwn && !line.isValid
      try append(
        [
          ("image", .string(line.image)), ("answer", isMissing ? .null : task.value(of: answer)),
          ("confidence", .probability(isMissing ? 0 : isOwn ? confidence(of: line) : 1)),
          ("source", .string(source)), ("digest", .string(line.digest)),
        ] + (isOwn && line.members["truncated"] != nil ? [("truncated", .bool(true))] : []))
      summary.sources[source, default: 0] += 1
      guard hasClasses, !isMissing else { continue }
      let classes = task.fieldValues(of: answer)
      for name in classes {
        summary.classes[name, default: .init()].images += 1
        summary.classes[name]?.fromStudent += isOwn ? 1 : 0
      }
      guard let teacher, batches.contains(where: { $0.drawn.contains(index) }) else { continue }
      for (own, expected) in zip(task.fieldValues(of: line.answer), task.fieldValues(of: teacher)) {
        summary.classes[own, default: .init()].checked += 1
        summary.classes[own]?.agreed += own == expected ? 1 : 0
      }
    }
  }
}
