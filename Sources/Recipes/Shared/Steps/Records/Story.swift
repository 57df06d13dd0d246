public import ComdMessages
import ComdSharedRules
public import ComdStore
import ComdTaskRules

/// The full history of one instruction in a run.
public struct InstructionHistory: Hashable, Codable, Sendable {
  public struct Ancestor: Hashable, Codable, Sendable {
    public var id: Int64
    public var question: String
  }
  public struct Iteration: Hashable, Codable, Sendable {
    public var iteration: Int
    public var judged: JudgedExample
    /// The log probability of each token of the student's answer; empty if they are unknown.
    public var studentLogprobs: [Float] = []
    /// The judge's `GenerationResult.choiceLogprobs` when it read the teacher's answer first.
    public var teacherFirstLogprobs: [Float] = []
    /// The same when it read the student's answer first.
    public var studentFirstLogprobs: [Float] = []
  }

  public var id: Int64
  public var question: String
  public var task: String
  public var images: [Digest]
  /// Its record in the instruction file, if it came from there.
  public var record: String?
  /// The iteration in which it was generated; nil if it came from the file.
  public var written: Int?
  /// The instruction that it was generated from, that one's parent, and so on.
  public var ancestors: [Ancestor]
  public var teacher: String?
  /// The log probability of each token of the teacher's answer; empty if they are unknown.
  public var teacherLogprobs: [Float] = []
  /// The answer in the instruction file.
  public var reference: String?
  /// The whole prompt, if it is more than the images followed by `question`.
  public var prompt: String?
  /// The iterations in which it was judged.
  public var iterations: [Iteration]
  /// Whether it describes a task's training image, which is shown in the same form.
  public var isTrainingImage = false

  /// The names in JSON, which other programs read.
  private enum CodingKeys: String, CodingKey {
    case id, question, task, record, written, ancestors, teacher, reference, prompt, iterations
    case teacherLogprobs
    case images = "pictures"
  }
}

extension RunStore {
  /// The fact with a task's prompt, which `story` shows for each of its training images.
  public static let taskPromptFact = "task_prompt"

  /// The history of an instruction or, in a task's run, of the training image with this number. Nil
  /// if there is none.
  public func story(of id: Int64) throws(StoreError) -> InstructionHistory? {
    try read { try $0.story(of: id) ?? $0.story(ofImage: id) }
  }
}

extension Database {
  fileprivate func story(of id: Int64) throws -> InstructionHistory? {
    guard let instruction = try instructions(with: "id", id).first else { return nil }
    let teacher = try result(of: JobArray.teacherAnswers[instruction.id.jobIndex])
    let listed = try listedAnswers(among: "\(id)")[id]
    var story = InstructionHistory(
      id: id, question: instruction.text, task: instruction.type.name, images: instruction.images,
      ancestors: [], teacher: teacher?.text ?? listed, iterations: [])
    story.teacherLogprobs = teacher?.logprobs ?? []
    story.reference = instruction.reference
    if instruction.transcript != instruction.text { story.prompt = instruction.transcript }
    switch instruction.lineage {
    case .imported(let record, _): story.record = record
    case .augmented(_, let iteration): story.written = iteration
    }
    story.ancestors = try ancestors(of: instruction)
    let iterations = try rows(
      "SELECT iteration FROM assessments WHERE instruction = ? ORDER BY 1", [id]
    ) { try $0.integer(0, in: .iterations) }
    for iteration in iterations {
      let choice = ExampleChoice(iteration: iteration, id: id)
      story.iterations += try examples(choice).examples.map { judged in
        try history(of: instruction.id, in: iteration, judged)
      }
    }
    return story
  }

  private func ancestors(of instruction: Instruction) throws -> [InstructionHistory.Ancestor] {
    var ancestors: [InstructionHistory.Ancestor] = []
    var child = instruction
    while case .augmented(let parentID, _) = child.lineage {
      // Instructions are numbered in the order in which they are written, which rules out cycles.
      guard parentID.number < child.id.number else {
        throw StoreError.corrupt(path: "run.sqlite", reason: "invalid value in column parent")
      }
      guard let parent = try instructions(with: "id", parentID.number).first else { break }
      ancestors.append(InstructionHistory.Ancestor(id: parentID.number, question: parent.text))
      child = parent
    }
    return ancestors
  }

  private func history(of id: InstructionID, in iteration: Int, _ judged: JudgedExample) throws
    -> InstructionHistory.Iteration
  {
    /// Of a judgment that was retried, the last attempt counts.
    func lastJudgment(_ order: PresentationOrder) throws -> GenerationResult? {
      var last: GenerationResult?
      for attempt in ClosedRange.attempts {
        let array = JobArray.judgments(iteration: iteration, order: order, attempt: attempt)
        let hasJob = "SELECT count(*) FROM jobs WHERE array = ? AND item = ?"
        guard try count(hasJob, [array.name, id.jobIndex]) > 0 else { break }
        last = try result(of: array[id.jobIndex]) ?? last
      }
      return last
    }
    let student = try result(of: JobArray.studentAnswers(iteration: iteration)[id.jobIndex])
    return try InstructionHistory.Iteration(
      iteration: iteration, judged: judged, studentLogprobs: student?.logprobs ?? [],
      teacherFirstLogprobs: lastJudgment(.teacherFirst)?.choiceLogprobs ?? [],
      studentFirstLogprobs: lastJudgment(.studentFirst)?.choiceLogprobs ?? [])
  }

  fileprivate func story(ofImage number: Int64) throws -> InstructionHistory? {
    guard let image = try trainingImages(where: "number = ?", number).first else { return nil }
    let teacher = try result(of: JobArray.imageAnswers[image.number])
    var story = InstructionHistory(
      id: number, question: try fact(RunStore.taskPromptFact) ?? "",
      task: InstructionType.conversation.name, images: [image.digest], ancestors: [],
      teacher: teacher?.text, iterations: [])
    story.teacherLogprobs = teacher?.logprobs ?? []
    story.isTrainingImage = true
    story.record = image.name
    story.reference = image.label
    return story
  }
}
