import ComdBlobStore
import ComdDomain
import Foundation
import ComdStore
import ComdTasks

/// Where a run's ledger has an answer of the teacher.
///
/// The ledger is the only store of what the teacher has replied. `comd label` and `comd review`
/// record which images they have asked about, each with such a reference. They cannot compute it
/// again later, because the image may be gone and the teacher may be unreachable.
struct AnswerReference: Codable, Sendable {
  /// The address of the request.
  var request: Digest
  /// The digest of the prior with which the choices were corrected, if they were.
  var prior: Digest?
}

/// Turns answers into references to a ledger, and references into answers.
struct ReferencedAnswers {
  private let ledger: Ledger
  private let task: ImageTask
  /// The priors that are known to be in the ledger. A run nearly always has only one.
  private var priors: [Digest: [Double]] = [:]

  init(in ledger: Ledger, task: ImageTask) {
    self.ledger = ledger
    self.task = task
  }

  /// - Parameter attempt: of a model that is behind this ledger.
  mutating func reference(to attempt: TaskModel.Attempt) throws -> AnswerReference {
    let request = Digest(of: attempt.request)
    guard let prior = attempt.prior else { return AnswerReference(request: request) }
    let json = try JSONEncoder().encode(prior)
    let digest = Digest(hashing: json)
    if priors[digest] == nil {
      try ledger.setFact(Self.fact(ofPrior: digest), String(decoding: json, as: UTF8.self))
      priors[digest] = prior
    }
    return AnswerReference(request: request, prior: digest)
  }

  /// Nil if the ledger lacks the reply or its prior.
  mutating func answer(at reference: AnswerReference) throws -> TaskAnswer? {
    guard let reply = try ledger.results(for: [reference.request])[reference.request] else {
      return nil
    }
    guard let digest = reference.prior else { return task.answer(in: reply) }
    return try prior(digest).flatMap { task.answer(in: reply, prior: $0) }
  }

  private mutating func prior(_ digest: Digest) throws -> [Double]? {
    if let known = priors[digest] { return known }
    // The run may be a stranger's, so the length is checked.
    guard let text = try ledger.fact(Self.fact(ofPrior: digest)),
      let prior = try? JSONDecoder().decode([Double].self, from: Data(text.utf8)),
      prior.count == task.choices?.names.count
    else { return nil }
    priors[digest] = prior
    return prior
  }

  private static func fact(ofPrior digest: Digest) -> String { "teacher_prior_" + digest.hex }
}
