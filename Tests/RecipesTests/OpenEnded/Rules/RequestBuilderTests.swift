import ComdChat
import ComdData
import ComdMessages
import ComdOpenEndedRules
import ComdSharedRules
import TestSupport
import Testing

@Suite("A request about an instruction")
struct RequestBuilderTests {
  private let seeds = Seeds(run: 1)
  private let question = instruction(7)
  private let student = digest(4)

  /// Each role has its own model and token limit, and only the student has another precision.
  private func builder(temperature: Double = 0.5) throws -> RequestBuilder {
    let maxTokens: [ModelRole: Int] = [.teacher: 10, .judge: 20, .augmentor: 30, .student: 40]
    let roles = Roles { role in
      let sampling = RoleSampling(temperature: temperature, maxTokens: maxTokens[role] ?? 0)
      return RoleSettings(.plain, role == .student ? .bf16 : .int8, sampling: sampling)
    }
    return try RequestBuilder(
      models: .init(teacher: digest(1), judge: digest(2), augmentor: digest(3)), roles: roles,
      prompts: PromptSet(), seeds: seeds)
  }

  private func judgment(
    _ builder: RequestBuilder, order: PresentationOrder = .teacherFirst,
    scores: ScoreSource = .written, iteration: Int = 2, attempt: Int = 1
  ) -> GenerationRequest {
    builder.judgment(
      of: AnswerPair(question, teacher: "taught", student: "learned"), order: order, scores: scores,
      iteration: iteration, attempt: attempt)
  }

  private func text(of request: GenerationRequest) -> String {
    request.prompt.parts.map { if case .text(let text) = $0 { text } else { "" } }.joined()
  }

  @Test("has the model, the precision and the sampling of its role, and a seed for its purpose")
  func roles() throws {
    let builder = try builder()
    let item = BootstrapPlan(images: [digest(9)], perImage: 2).items[1]
    let requests = [
      builder.teacherAnswer(to: question), judgment(builder),
      builder.newInstructions(AugmentorRequest(like: question), iteration: 2),
      builder.answer(of: student, to: question, iteration: 2), builder.firstInstruction(item),
    ]
    #expect(requests.map(\.model) == [1, 2, 3, 4, 1].map(digest))
    #expect(requests.map(\.precision) == [.int8, .int8, .int8, .bf16, .int8])
    // The teacher writes first instructions with the augmentor's sampling parameters.
    #expect(requests.map(\.sampling.maxTokens) == [10, 20, 30, 40, 30])
    let expected = [
      seeds.teacherAnswer(to: question.id),
      seeds.judgment(of: question.id, iteration: 2, order: .teacherFirst, attempt: 1),
      seeds.newInstructions(7, iteration: 2),
      seeds.studentAnswer(to: question.id, iteration: 2),
      seeds.firstInstruction(about: digest(9), turn: 1),
    ]
    #expect(requests.map(\.sampling.seed) == expected)
  }

  @Test("for a list has one numbered line and one token limit for each source, and its own image")
  func list() throws {
    var list = AugmentorRequest(like: instruction(1, "Who?\nBe brief."))
    list.sources.append(instruction(2, "Why?"))
    list.images = [digest(9)]
    let request = try builder().newInstructions(list, iteration: 1)
    #expect(text(of: request).contains("\n1. Who? Be brief.\n2. Why?\n"))
    #expect(request.sampling.maxTokens == 2 * 30)
    #expect(request.prompt.images == [digest(9)])
  }

  @Test("is greedy and short if it measures the student's uncertainty")
  func greedy() throws {
    let request = try builder().scoring(of: question, by: student)
    var answer = try builder(temperature: 0).answer(of: student, to: question, iteration: 2)
    #expect(answer.sampling.maxTokens > 16)
    answer.sampling.maxTokens = 16
    #expect(request == answer)
    #expect(request.sampling.temperature == 0 && request.sampling.seed == 0)
  }

  @Test(
    "for a judgment is the same in each iteration unless it is sampled, but never for a retry",
    arguments: [(ScoreSource.written, 0.5, false), (.written, 0, true), (.expected, 0.5, true)])
  func repeatedJudgment(scores: ScoreSource, temperature: Double, isSame: Bool) throws {
    let builder = try builder(temperature: temperature)
    let first = judgment(builder, scores: scores)
    #expect((first == judgment(builder, scores: scores, iteration: 3)) == isSame)
    #expect(first != judgment(builder, scores: scores, attempt: 2))
  }

  @Test("shows the judge the image, the instruction and both answers, in both orders")
  func judgesPrompt() throws {
    for order in PresentationOrder.allCases {
      let request = judgment(try builder(), order: order)
      #expect(request.prompt.images == question.images && text(of: request).contains(question.text))
      let around = text(of: request).split(separator: "taught", omittingEmptySubsequences: false)
      let hasStudent = around.map { $0.contains("learned") }
      #expect(hasStudent == (order == .teacherFirst ? [false, true] : [true, false]))
    }
  }

  @Test(
    "for an evaluation has the subject's wording and images, and a seed that all subjects share",
    arguments: EvaluationSubject.allCases)
  func evaluation(subject: EvaluationSubject) throws {
    let images = [digest(5), digest(6)]
    var set = EvaluationQuestions(
      name: "set", items: [EvaluationQuestion(images: images, text: "Which?", answerPrefix: "It:")],
      sampling: RoleSampling(temperature: 1, maxTokens: 8))
    set.teacherItems = [EvaluationQuestion(images: images, text: "Say which.")]
    let request = try builder().evaluation(
      item: 0, of: set, at: 3, by: subject, model: student, iteration: 2)
    #expect(text(of: request).contains(subject == .teacher ? "Say which." : "Which?"))
    #expect(text(of: request).hasSuffix("It:") == (subject != .teacher))
    #expect(request.prompt.images == (subject == .studentBlind ? [] : images))
    #expect(request.precision == (subject == .teacher ? .int8 : .bf16))
    #expect(request.sampling.maxTokens == 8)
    #expect(request.sampling.seed == seeds.evaluation(set: 3, item: 0, iteration: 2))
  }
}
