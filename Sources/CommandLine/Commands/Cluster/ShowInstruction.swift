import ArgumentParser
import Comd
import ComdCoordinatorRuntime
import ComdMessages
import ComdOpenEnded
import ComdSharedSteps
import ComdStore

struct ShowInstruction: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "show",
    abstract: "Show an instruction's history: answers, scores and derived instructions.",
    discussion: """
      The dashboard (`comd dashboard`) shows the same with the image, and can search \
      instructions by text, task type and difficulty. In the run of a task, this shows \
      the training image with that number.

      Example:
        comd show 17 --dir runs/first
      """)

  @Argument(help: ArgumentHelp("The instruction's number.", valueName: "instruction"))
  var question: Int64
  @OptionGroup var place: RunFolderOption
  @OptionGroup var facts: FactOptions

  func run() async throws {
    try requireFile("--dir", place.folder + "/run.sqlite")
    let run = RunExamples(runFolder: place.folder)
    guard let story = try run.store.story(of: question) else {
      throw ComdError.failed("the run in \(place.folder) has no instruction \(question)")
    }
    if facts.json {
      try printJSON(story)
    } else {
      printFact(text(of: story, images: try story.images.map { try run.file(of: $0) }))
      // Only a running coordinator has the instruction's current job status.
      let now = try? await AdminClient(runFolder: place.folder).explain("instruction \(question)")
      for line in now ?? [] { printFact("\nnow: \(line)") }
    }
  }
}

/// - Parameter images: the image files, where known.
func text(of story: InstructionHistory, images: [String?] = []) -> String {
  let lines =
    story.isTrainingImage
    ? imageLines(of: story, images: images) : instructionLines(of: story, images: images)
  // A line in an answer must not look like the judge's scores.
  return lines.map { $0.replacing("\n", with: "\n  ") }.joined(separator: "\n")
}

private func fileLines(of story: InstructionHistory, images: [String?]) -> [String] {
  zip(story.images, images).map { digest, file in "image: \(file ?? digest.hex)" }
}

private func imageLines(of story: InstructionHistory, images: [String?]) -> [String] {
  var lines = ["training image \(story.id), \(story.record ?? "")", "", story.question, ""]
  lines += fileLines(of: story, images: images)
  lines.append("teacher: \(story.teacher ?? "no answer")")
  if let label = story.reference { lines.append("label: \(label)") }
  return lines
}

private func instructionLines(of story: InstructionHistory, images: [String?]) -> [String] {
  let origin =
    story.record.map { "record \($0)" } ?? "generated in iteration \(story.written ?? 0)"
  var lines = [
    "instruction \(story.id), \(story.task), \(origin)", "", story.prompt ?? story.question, "",
  ]
  lines += fileLines(of: story, images: images)
  for ancestor in story.ancestors {
    lines.append("derived from instruction \(ancestor.id): \(ancestor.question)")
  }
  lines.append("teacher: \(story.teacher ?? "no answer")")
  if let reference = story.reference { lines.append("reference: \(reference)") }
  for iteration in story.iterations {
    let judged = iteration.judged
    func scores(_ pair: [Double]) -> String { pair.map(short).joined(separator: " to ") }
    lines += [
      "", "iteration \(iteration.iteration)", "student: \(judged.student ?? "no answer")",
      "scores, teacher to student: \(scores(judged.teacherFirst)) with the teacher's answer "
        + "first, \(scores(judged.studentFirst)) with the student's first",
      "difficulty: \(short(judged.difficulty)), \(judged.isDifficult ? "difficult" : "easy")",
    ]
    for (id, question) in zip(judged.writtenIds, judged.written) {
      lines.append("derived instruction \(id): \(question)")
    }
  }
  if story.iterations.isEmpty { lines.append("not judged yet") }
  return lines
}
