package import ComdMessages
package import ComdStore

/// A student that a run has finished.
package struct IterationStudent: Hashable, Codable, Sendable {
  /// It is 0 for the student of projector pretraining.
  package var iteration: Int
  /// The digest of its manifest.
  package var model: Digest
  /// The digest that reports show: that of the trained weights, or else that of the manifest.
  package var weights: Digest
}

extension RunStore {
  private static let fittedStudentsFact = "fitted_students"

  /// The students of the finished training runs, and those that the recipe has fitted itself, in
  /// the order of their iterations.
  package func students() throws(StoreError) -> [IterationStudent] {
    let trained = try trainings().compactMap(\.export).map {
      IterationStudent(iteration: $0.training.iteration, model: $0.model, weights: $0.weights)
    }
    let fitted = try naming(ledger.path) { try fittedStudents() }
    return (trained + fitted).sorted { $0.iteration < $1.iteration }
  }

  /// Adds a student that has needed no training run, such as a classifier.
  package func addFittedStudent(_ model: Digest, iteration: Int) throws {
    let student = IterationStudent(iteration: iteration, model: model, weights: model)
    try setValue(Self.fittedStudentsFact, fittedStudents() + [student])
  }

  private func fittedStudents() throws -> [IterationStudent] {
    let students: [IterationStudent] = try value(Self.fittedStudentsFact) ?? []
    // A run's folder is untrusted, and a report has an entry for each iteration up to the last.
    guard students.allSatisfy({ ClosedRange.iterations.contains($0.iteration) }) else {
      throw StoreError.corrupt(path: ledger.path, reason: "a student's iteration is out of range")
    }
    return students
  }
}
