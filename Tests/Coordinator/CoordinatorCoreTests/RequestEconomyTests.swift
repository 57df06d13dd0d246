import Distillation
import Domain
import TestSupport
import Testing

@testable import CoordinatorCore

/// The student is less sure of a candidate, the higher its index. The judge is always right.
private func replies(_ job: Job) -> String? {
  switch job.purpose {
  case .candidate(let index, _): "\(-1 - index)"
  case .judgement(_, _, let order, _), .judgeCheck(_, let order, _):
    order == .teacherFirst ? "9 2" : "2 9"
  case .firstInstruction, .teacherAnswer, .studentAnswer, .newInstruction, .evaluation, .prediction,
    .features, .fineTuning:
    "word\(job.id.number)"
  }
}

extension Conductor {
  fileprivate var pool: [Instruction] { driver.machine.state.pools.cache }
  fileprivate func count(of role: ModelRole) -> Int { count { $0.role == role } }
}

@Suite("A run with candidates")
struct SelectionPhaseTests {
  private func run(_ rule: SelectionRule, reply: @escaping (Job) -> String? = replies) -> Conductor
  {
    var input = testInput()
    input.requestPlan = RequestPlan(
      perIteration: 2, candidates: testPool(10, 10).dropFirst(2).map(InstructionDraft.init))
    return Conductor(
      instructions: 2, images: 2, input: input,
      change: { ($0.method.iterations, $0.method.selection) = (3, rule) }, reply: reply)
  }

  @Test("asks the teacher only about those with the smallest margins, and pays no other role")
  func margin() {
    let run = run(.margin)
    #expect(run.pool.map(\.text) == [0, 1, 8, 9, 6, 7].map { "question \($0)" })
    #expect(ModelRole.allCases.map(run.count(of:)) == [6, 0, 0, 14])
    #expect(run.requests.last == .finish(.allIterations))
  }

  @Test("does not ask the student if it selects at random")
  func random() {
    let run = run(.random)
    #expect(Set(run.pool.map(\.text)).count == 6 && run.count(of: .student) == 0)
  }

  @Test("never selects one that the student could not answer")
  func failed() {
    let run = run(.margin) { $0.purpose == .candidate(7, iteration: 1) ? nil : replies($0) }
    #expect(run.pool.prefix(4).suffix(2).map(\.text) == ["question 7", "question 8"])
  }

  @Test("warns if the student's answers have no logprobs")
  func unknown() {
    let run = run(.margin) { _ in "text" }
    #expect(run.pool.count == 6 && run.warnings.contains { $0.contains("no logprobs") })
  }
}

@Suite("Judge and augmentor")
struct RoleEconomyTests {
  private func run(
    _ input: RunInput = testInput(), change: (inout Method) -> Void = { _ in },
    reply: @escaping (Job) -> String? = replies
  ) -> Conductor {
    Conductor(
      instructions: 70, images: 70, input: input,
      change: {
        $0.method.iterations = 2
        change(&$0.method)
      }, reply: reply)
  }

  @Test("judge only a sample if every instruction is augmented anyway")
  func sample() {
    let all = run()
    #expect(all.count(of: .judge) == 48 + 40 + 40)
    #expect(all.pool.count == 140 && all.warnings.isEmpty)
    #expect(run(change: { $0.minNewInstructions = 69 }).count(of: .judge) == 48 + 140 + 40)
  }

  @Test(
    "give way to agreement, with a warning, if the judge is useless",
    arguments: [("9 2", 48, "than chance"), ("A dog.", 16, "gives no scores")])
  func useless(reply: String, requests: Int, warning: String) {
    let run = run(reply: { $0.purpose.role == .judge ? reply : replies($0) })
    #expect(run.count(of: .judge) == requests && run.requests.last == .finish(.allIterations))
    #expect(run.warnings.count == 1 && run.warnings[0].contains(warning))
  }

  @Test("give way to agreement if the judge's requests fail")
  func refused() {
    let run = run(reply: { $0.purpose.role == .judge ? nil : replies($0) })
    #expect(run.count(of: .judge) == 16 && run.requests.last == .finish(.allIterations))
  }

  @Test("constrain the replies of a judge that writes no scores")
  func constrained() {
    func isFreeText(_ job: Job) -> Bool {
      guard case .generation(let request) = job.request else { return false }
      return job.purpose.role == .judge && request.form == .text
    }
    let run = run(reply: { isFreeText($0) ? "A dog." : replies($0) })
    #expect(run.jobs.count(where: isFreeText) == 8)
    #expect(run.count(of: .judge) == 8 + 48 + 80)
    #expect(run.warnings.contains { $0.contains("scores: expected") })
  }

  @Test("stop after the pilot if the augmentor writes no instructions")
  func pilot() {
    let run = run(reply: { $0.purpose.role == .augmentor ? "" : replies($0) })
    #expect(run.count(of: .augmentor) == Pilot.size)
    #expect(run.requests.last == .finish(.nothingNew(afterIteration: 1)))
    #expect(run.warnings.contains { $0.contains("no more requests") })
  }

  @Test("stop after the pilot if the teacher writes no first instructions")
  func firstPilot() {
    var input = testInput()
    input.bootstrap = BootstrapPlan(images: (0..<40).map { digest($0) }, perImage: 3)
    let run = Conductor(instructions: 0, input: input, reply: { $0.id.number == 1 ? "Why?" : "" })
    #expect(run.jobs.count == Pilot.size)
    #expect(run.warnings.contains { $0.contains("31 of the teacher's first 32") })
  }

  @Test("judge only a sample in later iterations too, unless the paper's rule is asked for")
  func later() {
    let run = run(change: { $0.iterations = 3 })
    #expect(run.count(of: .judge) == 48 + 40 + 40 + 42 && run.pool.count == 210)
  }

  @Test("share an iteration's requests with the teacher")
  func limit() {
    var input = testInput()
    input.requestPlan = RequestPlan(perIteration: 30, candidates: [])
    let run = run(input)
    #expect(run.count(of: .augmentor) == 15 && run.count(of: .teacher) == 70 + 15)
  }

  @Test("augment the difficult instructions first if the limit does not cover the easy ones")
  func difficultFirst() {
    var input = testInput()
    input.requestPlan = RequestPlan(perIteration: 20, candidates: [])
    let run = run(input, change: { $0.minNewInstructions = 0 }) { job in
      if case .judgement(let id, _, _, _) = job.purpose, id.number > 10 {
        "9 9"
      } else {
        replies(job)
      }
    }
    let sources = run.jobs.filter { $0.purpose.role == .augmentor }.compactMap(\.purpose.question)
    #expect(sources.map(\.number).sorted() == Array(1...10))
  }
}

@Suite("A request")
struct RolePrecisionTests {
  @Test("has the precision of its role")
  func precisions() {
    let run = Conductor(
      instructions: 2, input: testInput(items: 1),
      change: { settings in
        let role = settings.roles.teacher
        settings.roles = Roles {
          RoleSettings(role.template, $0 == .student ? .bf16 : .int8, sampling: role.sampling)
        }
      }, reply: replies)
    #expect(run.isFinished)
    let expected: [Precision] = run.jobs.map { $0.purpose.role == .student ? .bf16 : .int8 }
    #expect(run.jobs.map(\.request.served.precision) == expected)
    #expect(Set(expected).count == 2)
    for role in [ModelRole.teacher, .judge, .student] {
      #expect(run.count { $0.role == role } > 0, "\(role)")
    }
  }
}
