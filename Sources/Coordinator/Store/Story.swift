public import Domain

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

  /// The names in JSON, which other programs read.
  private enum CodingKeys: String, CodingKey {
    case id, question, task, record, written, ancestors, teacher, reference, prompt, iterations
    case teacherLogprobs
    case images = "pictures"
  }
}

extension RunStore {
  /// Nil if there is no such instruction.
  public func story(of id: Int64) throws(StoreError) -> InstructionHistory? {
    try read { try $0.story(of: id) }
  }
}

extension Database {
  fileprivate func story(of id: Int64) throws -> InstructionHistory? {
    guard let instruction = try instructions(with: "id", id).first else { return nil }
    let answers = try answers(.teacherAnswer, iteration: nil, among: "\(id)")
    var story = InstructionHistory(
      id: id, question: instruction.text, task: instruction.type.name, images: instruction.images,
      ancestors: [], teacher: answers[id], iterations: [])
    story.reference = instruction.reference
    if instruction.transcript != instruction.text { story.prompt = instruction.transcript }
    switch instruction.lineage {
    case .imported(let record, _): story.record = record
    case .augmented(_, let iteration): story.written = iteration
    }
    var next = instruction
    while case .augmented(let parent, _) = next.lineage,
      let ancestor = try instructions(with: "id", parent.number).first
    {
      story.ancestors.append(
        InstructionHistory.Ancestor(id: parent.number, question: ancestor.text))
      next = ancestor
    }
    let iterations = try rows(
      "SELECT iteration FROM assessments WHERE instruction = ? ORDER BY 1", [id]
    ) { try $0.integer(0, in: .iterations) }
    for iteration in iterations {
      let choice = ExampleChoice(iteration: iteration, id: id)
      story.iterations += try examples(choice).examples.map {
        InstructionHistory.Iteration(iteration: iteration, judged: $0)
      }
    }
    try addProbabilities(to: &story)
    return story
  }

  /// Of a judgement that was retried, the last attempt counts.
  private func addProbabilities(to story: inout InstructionHistory) throws {
    let results = try rows(
      """
      SELECT r.probabilities, \(purposeColumns)
      FROM jobs j JOIN job_states s ON s.job = j.id JOIN results r ON r.id = s.result
      WHERE j.instruction = ? AND s.state = 2 ORDER BY j.id
      """, [story.id]
    ) { (try $0.purpose(), try $0.probabilities(0)) }
    for (purpose, stored) in results {
      if case .teacherAnswer = purpose { story.teacherLogprobs = stored.logprobs }
      for (place, judged) in story.iterations.enumerated() {
        switch purpose {
        case .studentAnswer(_, judged.iteration):
          story.iterations[place].studentLogprobs = stored.logprobs
        case .judgement(_, judged.iteration, .teacherFirst, _):
          story.iterations[place].teacherFirstLogprobs = stored.choiceLogprobs
        case .judgement(_, judged.iteration, .studentFirst, _):
          story.iterations[place].studentFirstLogprobs = stored.choiceLogprobs
        default: break
        }
      }
    }
  }
}
