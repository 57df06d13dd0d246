import ComdBasics
import ComdLabeling
import ComdTaskRules

/// Turns a finished `FolderCertification` into the lines of the output, and counts them.
struct LabelOutput {
  let certification: FolderCertification
  let lines: StudentLines
  let task: ImageTask
  /// The images about which a reviewer has rejected both answers without giving the right one.
  let rejected: Set<ContentID>
  /// A human teacher's answers are human labels, also for a run that reads the file as `--labels`.
  let teacherSource: AnswerLine.Source

  /// Passes on a line for each image.
  func write(counting summary: inout LabelSummary, _ append: (AnswerLine) throws -> Void) throws {
    let drawn = certification.drawnImages
    let hasClasses = task.heads != nil
    for index in 0..<lines.count {
      try Task.checkCancellation()
      let answer = certification.finalAnswer(about: index)
      let line = try line(about: index, answer)
      try append(line)
      summary.sources[line.source.rawValue, default: 0] += 1
      for mark in line.marks { summary.marks[mark.rawValue, default: 0] += 1 }
      guard hasClasses, let text = answer.text else { continue }
      for name in task.fieldValues(of: text) {
        summary.classes[name, default: .init()].images += 1
        if line.source == .student { summary.classes[name]?.fromStudent += 1 }
      }
      guard drawn.contains(index), case .teacher = answer,
        let own = certification.folder.answer(about: index)
      else { continue }
      let expected = Set(task.fieldValues(of: text))
      for name in task.fieldValues(of: own) {
        summary.classes[name, default: .init()].checked += 1
        if expected.contains(name) { summary.classes[name]?.agreed += 1 }
      }
    }
  }

  private func line(about index: Int, _ answer: FolderCertification.FinalAnswer) throws
    -> AnswerLine
  {
    let predicted = try lines[index]
    var line = AnswerLine(
      image: predicted.image, answer: answer.text.map(task.value(of:)) ?? .null, confidence: 1,
      source: .student, digest: predicted.digest)
    switch answer {
    case .human:
      line.source = .human
      return line
    case .teacher(_, let isTruncated, let isCorrected):
      line.source = teacherSource
      if isTruncated { line.marks.append(.truncated) }
      if isCorrected { line.marks.append(.corrected) }
    case .student(let text, let teacherFailed):
      line.confidence = text == nil ? 0 : Double(certification.folder.confidences[index])
      if predicted.isTruncated { line.marks.append(.truncated) }
      if teacherFailed { line.marks.append(.unanswered) }
    }
    if rejected.contains(predicted.content) { line.marks.append(.rejected) }
    return line
  }
}
