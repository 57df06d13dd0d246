import ArgumentParser
import CoordinatorRuntime
import Domain
import Store

struct ShowInstruction: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "show",
    abstract: "Tell the whole story of one question: answers, scores, what was written from it.",
    discussion: """
      The page of a run (`comd dashboard`) shows the same with the picture, and finds questions by \
      words, kind and difficulty.

      Example:
        comd show 17 --dir runs/first
      """)

  @Argument(help: "The question's number.")
  var question: Int64
  @OptionGroup var place: RunOptions
  @OptionGroup var facts: FactOptions

  func run() async throws {
    try requireFile("--dir", place.folder + "/run.sqlite")
    let run = RunExamples(runFolder: place.folder)
    guard let story = try run.store.story(of: question) else {
      throw CommandError.failed("the run in \(place.folder) has no question \(question)")
    }
    if facts.json {
      try printJSON(story)
    } else {
      printFact(text(of: story, images: try story.images.map { try run.file(of: $0) }))
      // Only a coordinator that runs knows what is being done about it.
      let now = try? await AdminClient(runFolder: place.folder).explain("question \(question)")
      for line in now ?? [] { printFact("\nnow: \(line)") }
    }
  }
}

/// - Parameter images: their files, where they are known.
func text(of story: InstructionHistory, images: [String?] = []) -> String {
  let origin = story.record.map { "record \($0)" } ?? "written in iteration \(story.written ?? 0)"
  var lines = ["question \(story.id), \(story.task), \(origin)", "", story.question, ""]
  for (digest, file) in zip(story.images, images) {
    lines.append("picture: \(file ?? digest.hex)")
  }
  for ancestor in story.ancestors {
    lines.append("written from question \(ancestor.id): \(ancestor.question)")
  }
  lines.append("teacher: \(story.teacher ?? "no answer")")
  for iteration in story.iterations {
    let judged = iteration.judged
    func scores(_ pair: [Double]) -> String { pair.map(short).joined(separator: " to ") }
    lines += [
      "", "iteration \(iteration.iteration)", "student: \(judged.student ?? "no answer")",
      "scores, teacher to student: \(scores(judged.teacherFirst)) when the judge read the "
        + "teacher's answer first, \(scores(judged.studentFirst)) when the student's",
      "difficulty: \(short(judged.difficulty)), \(judged.isDifficult ? "difficult" : "easy")",
    ]
    for (id, question) in zip(judged.writtenIds, judged.written) {
      lines.append("question \(id) was written from it: \(question)")
    }
  }
  if story.iterations.isEmpty { lines.append("not judged yet") }
  // A line in an answer must not look like the judge's scores.
  return lines.map { $0.replacing("\n", with: "\n  ") }.joined(separator: "\n")
}
