import ComdBlobStore
import ComdCoordinatorRuntime
import ComdMessages
import ComdSettings
import ComdSharedRules
import ComdSharedSteps
import ComdStore
import ComdTaskRules

/// The outcome of a task's run, as far as it has got: the answers of its best student, and the
/// verdict on them.
struct TaskResults {
  let task: PlannedTask
  let answers: TaskAnswerReader
  let student: StudentDescription
  /// The answers about the evaluated images, also those of the student before fine-tuning.
  let evaluated: [EvaluatedImage]
  /// The teacher's answers and the labels on which the student is trained.
  private let trainingAnswers: [String]
  /// How many students were measured on the validation set.
  private let measuredStudents: Int

  var settings: RunSettings { task.settings }
  var store: RunStore { task.store }
  var plan: TaskPlan { task.plan }
  var definition: ImageTask { task.definition }

  /// The number of students among which this one was chosen; nil if there was no choice. The best
  /// of several looks better than it is, so the verdict widens its intervals.
  var comparedStudents: Int? { measuredStudents > 1 ? measuredStudents : nil }

  /// - Parameter savedIteration: the iteration whose student is saved.
  init(_ task: PlannedTask, kind: any StudentKind, savedIteration: Int) throws {
    self.task = task
    answers = try TaskAnswerReader(
      to: task.definition, plan: task.plan, in: task.store,
      validationIndex: task.inputs.validationIndex, savedIteration: savedIteration)

    let teacherExamples = try answers.teacherExamples(upTo: savedIteration)
    let labels = task.plan.split.training.compactMap(\.label?.text)
    trainingAnswers = teacherExamples.map(\.answer) + labels

    student = try kind.describeStudent(of: savedIteration)
    evaluated = try answers.evaluatedImages(baseline: student.baseline)
    measuredStudents = try task.store.measuredStudents()
  }

  func verdict(in report: RunReport) throws -> Verdict {
    let split = try store.split(of: plan, upTo: answers.savedIteration)
    let nearNeighbors = AgreementGap(definition, evaluated, neighbored: Set(plan.neighbored ?? []))
    var verdict = Verdict(
      definition, evaluated, training: trainingAnswers,
      hasBaseline: student.baseline != nil,
      students: comparedStudents, leaks: plan.leaks ?? [],
      gaps: [student.gap, nearNeighbors].compactMap(\.self), target: task.options.target)
    verdict.classifier = student.classifier
    verdict.examples = try examples()
    verdict.unusedImages = split.unused
    let taught = try answers.teacherAnswers(upTo: answers.savedIteration).values
    verdict.corrections = Corrections(count: taught.count(where: \.isCorrected), of: taught.count)
    let reviewedOpinion: SecondOpinion? = try store.value(RunStore.reviewedOpinionFact)
    verdict.setSecondOpinion(reviewedOpinion ?? student.secondOpinion)
    verdict.review = try store.value(RunStore.reviewFact)
    verdict.input = try store.value(inputTrialFact)
    verdict.notes = try notes(on: split)

    let studentSpeed = studentSpeed(in: report)
    verdict.student = studentSpeed
    if settings.hasHumanTeacher {
      verdict.hasHumanTeacher = true
      return verdict
    }
    let teacherSpeed = try teacherSpeed(in: report)
    verdict.teacher = teacherSpeed
    verdict.breakEvenImages = breakEvenImages(teacher: teacherSpeed, student: studentSpeed, report)
    return verdict
  }

  /// The images with the lowest digests, which is a random sample. Each answer of the teacher comes
  /// once before any comes twice.
  private func examples(count: Int = 6) throws -> [Verdict.Example] {
    var all = evaluated.filter(\.isValidation).compactMap { row in
      row.teacher.map {
        Verdict.Example(
          image: row.image.name, digest: row.image.digest, teacher: $0, student: row.student?.text)
      }
    }
    if all.isEmpty {
      all = try answers.teacherExamples(upTo: 1).map {
        Verdict.Example(image: $0.image.name, digest: $0.image.digest, teacher: $0.answer)
      }
    }
    var seen: [String: Int] = [:]
    let ranked = all.sorted { $0.digest < $1.digest }.map { example in
      seen[example.teacher, default: 0] += 1
      return (rank: seen[example.teacher, default: 0], example: example)
    }
    return ranked.sorted { $0.rank < $1.rank }.prefix(count).map(\.example)
  }

  private func notes(on split: TaskSplit) throws -> [String] {
    var notes = [answers.teacherPrior.note].compactMap(\.self)
    if task.parameters.selectsBeforeTraining, answers.savedIteration > 1 {
      notes.append(
        "Active learning prefers difficult training images, so the cross-validated agreement may "
          + "underestimate the student.")
    }
    let unansweredTraining = split.training.count - trainingAnswers.count
    let unanswered = unansweredTraining + evaluated.count { $0.teacher == nil }
    if let limit = try store.fact(Fact.reachedLimit) {
      let consequence = unanswered > 0 ? ", and \(unanswered) images have no valid answer" : ""
      notes.append("The run has reached \(limit)\(consequence).")
    } else if unanswered > 0 {
      let failure =
        settings.hasHumanTeacher ? "could not tell on" : "refused or gave no valid answer about"
      notes.append("The teacher \(failure) \(unanswered) images.")
    }
    return notes
  }

  // MARK: Speed and cost

  /// The number of images after which the student has saved what the run has cost: requests if the
  /// teacher is an endpoint, and otherwise time. Nil if the student is not known to be faster.
  private func breakEvenImages(teacher: Verdict.Speed, student: Verdict.Speed, _ report: RunReport)
    -> Int?
  {
    if teacher.isEndpoint { return report.tokens?.map(\.requests).reduce(0, +) }
    guard let teacherRate = teacher.imagesPerSecond, let studentRate = student.imagesPerSecond,
      studentRate > teacherRate
    else { return nil }

    // A dictionary's order differs between processes, and so would the rounding of an unsorted sum.
    let durations = (report.costs ?? []).flatMap(\.models.values).map(\.seconds)
    let secondsSpent = durations.sorted().reduce(0, +)
    let secondsSavedPerImage = 1 / teacherRate - 1 / studentRate
    // With almost equal speeds, the quotient would not fit an `Int`.
    let maxImages = 1e15
    return Int(min(maxImages, secondsSpent / secondsSavedPerImage).rounded(.up))
  }

  /// The speed during the evaluation, unless the kind of student has measured its own.
  private func studentSpeed(in report: RunReport) -> Verdict.Speed {
    func evaluationCost(_ iteration: Int) -> WorkCost {
      let phase = RunPhase.evaluating(iteration).name
      return cost(of: .student, in: (report.costs ?? []).filter { $0.phase == phase })
    }
    var speed = Verdict.Speed(evaluationCost(answers.savedIteration), earlier: evaluationCost(0))
    if let measured = student.speed {
      speed.imagesPerSecond = measured.imagesPerSecond
      speed.peakBytes = measured.peakBytes
    }
    return speed
  }

  /// It is unknown if all answers were imported.
  private func teacherSpeed(in report: RunReport) throws -> Verdict.Speed {
    if settings.endpoints[.teacher] != nil { return try endpointSpeed(in: report) }
    return Verdict.Speed(cost(of: .teacher, in: report.costs ?? []))
  }

  private func endpointSpeed(in report: RunReport) throws -> Verdict.Speed {
    let (results, seconds) = try store.endpointWork()
    let paidAnswers = try store.ledger.totals()[.teacher]?.answers ?? 0
    // A task has no judge and no augmentor, so the teacher's is the only entry.
    let totalCost = report.tokens?.first?.cost
    return Verdict.Speed(
      imagesPerSecond: seconds > 0 ? Double(results) / seconds : nil, peakBytes: nil,
      costPerImage: paidAnswers > 0 ? totalCost.map { $0 / Double(paidAnswers) } : nil,
      isEndpoint: true)
  }

  /// The compute times and the memory that workers report with their results.
  private func cost(of role: ModelRole, in phases: [RunReport.PhaseCost]) -> WorkCost {
    phases.reduce(into: WorkCost()) { $0 += $1.models[role.rawValue] ?? WorkCost() }
  }
}
