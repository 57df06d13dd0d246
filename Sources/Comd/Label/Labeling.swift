import ComdCoordinatorRuntime
import ComdDomain
import Foundation
import ComdRecipes
import ComdSettings
import ComdStore
import ComdTasks

/// Answers a task for every image of a folder, at a certified agreement with the teacher and with
/// few requests to it. Both `comd label` and the library's `label` call it.
///
/// `Labeling+Setup.swift` checks the options, and `LabelFolder` lists the files that keep the
/// progress. `FolderCertification` decides what the teacher is asked.
package struct Labeling: Sendable {
  package let run: Run
  let teacher: Teacher
  let targets: CertificateTargets
  let out: AnswerOutput

  /// Trains a student, predicts the folder with it, certifies its answers, and writes the file.
  ///
  /// Each step is deterministic and keeps what it has paid for, so the same call resumes it.
  ///
  /// - Parameter threads: for all workers together.
  package func label(
    trainingOn workers: LocalCluster.Workers, predictingOn placement: PredictionPlan.Placement,
    threads: Int
  ) async throws -> LabelSummary {
    // 1. A task's run trains the student. A classifier selects its own training images.
    if hasStudent {
      run.reporter.info("reusing the student and the teacher's answers in \(run.folder)")
    } else {
      let threadsPerWorker = Run.threadsPerWorker(threads, workers: workers.count)
      _ = try await run.start(workers, threads: threadsPerWorker)
    }

    // 2. The frozen student predicts the whole folder, as in `comd predict`.
    let inference = InferenceOptions(threads: threads)
    let skipped = try await predictFolder(on: placement, inference)

    // 3. The teacher replaces the student's most likely errors, and checks a random sample.
    let store = try RunStore(folder: run.folder)
    defer { store.close() }
    defer { refreshReport(of: store, run.reporter) }
    let state = try LabelingState(of: run, student: student, store: store)
    let certification = try await certify(state, inference)

    // 4. Each image gets a person's label, or else the teacher's answer, or else the student's.
    return try writeOutput(of: certification, state, skipped: skipped)
  }

  private var images: String { run.settings.data.images }

  private var student: String { run.folder + "/student" }

  private var files: LabelFolder { LabelFolder(ofRun: run.folder) }

  /// Whether an earlier call has finished step 1.
  var hasStudent: Bool {
    (try? RunAnswers.read(from: RunStore(reading: run.folder))) != nil
      && FileManager.default.fileExists(atPath: student + "/" + TaskCard.fileName)
  }

  /// Step 2, which predicts only the images that an earlier call has not.
  private func predictFolder(on placement: PredictionPlan.Placement, _ inference: InferenceOptions)
    async throws -> SkippedFiles
  {
    var plan = try PredictionPlan(student: student, options: inference, fallback: nil, run.reporter)
    plan.keepsInvalid = true
    plan.deletedImages = .removeLines
    // Images that were added since the last call get their own certificate, so they are checked by
    // themselves.
    plan.refusesBlankImages = run.settings.task?.imageOptions.allowsBlankImages != true
    return try await plan.predict(
      ImageInputs(folder: images), to: files.studentAnswers, isIntermediate: true, on: placement)
  }

  /// Step 3, which ends when the certificates hold or a limit is reached.
  private func certify(_ state: LabelingState, _ inference: InferenceOptions) async throws
    -> FolderCertification
  {
    var certification = try state.certification(for: targets, run.reporter)

    // If a call that has finished is repeated, the teacher need not even be reachable.
    let isDone = try await certification.certifyWithoutRequests(save: files.saveHistory)
    // Requests that failed in an earlier call are retried, unless the targets are met without them.
    let isMet = isDone && certification.certificates.allSatisfy(\.isMet)
    if !isMet, try state.asked.forgetFailedRequests() { return try await certify(state, inference) }
    if isDone {
      run.reporter.info("the certificate needs no further requests")
      return certification
    }

    let connection = try connectToTeacher(state, inference)
    let certifyingTeacher = CertifyingTeacher(
      model: connection.model, images: images, lines: state.studentLines, asked: state.asked,
      isHuman: run.humanTeacher != nil, reporter: run.reporter)
    return try await connection.watching(run.reporter) { [certification] in
      try await certifyingTeacher.complete(certification, save: files.saveHistory)
    }
  }

  private func connectToTeacher(_ state: LabelingState, _ inference: InferenceOptions) throws
    -> TeacherConnection
  {
    if let person = run.humanTeacher, let digest = run.settings.endpoints[.teacher]?.digest {
      return TeacherConnection(person, digest: digest, for: state.task, state.budget)
    }
    return try TeacherConnection(
      teacher, for: state.task, state.card, state.budget, on: inference.compute(), run.reporter)
  }

  /// Step 4, which replaces the output as a whole.
  private func writeOutput(
    of certification: FolderCertification, _ state: LabelingState, skipped: SkippedFiles
  ) throws -> LabelSummary {
    var summary = LabelSummary(
      certificates: certification.certificates, skipped: skipped, student: student)
    if run.humanTeacher != nil { summary.hasHumanTeacher = true }
    let output = LabelOutput(
      certification: certification, lines: state.studentLines, task: state.task,
      rejected: state.review.rejectedImages,
      teacherSource: run.humanTeacher == nil ? .teacher : .human)
    try out.replace(run.reporter) { try output.write(counting: &summary, $0) }
    try state.addCosts(to: &summary)
    try files.saveSummary(summary)
    return summary
  }
}
