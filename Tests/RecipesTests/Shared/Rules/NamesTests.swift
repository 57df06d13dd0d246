import ComdData
import ComdMessages
import ComdOpenEndedRules
import ComdSharedRules
import Testing

@Suite("The names of a run")
struct NamesTests {
  /// They include numbers whose digits would run together without a separator.
  private let numbers = [0, 1, 2, 11, 12]

  @Test("differ for all job arrays, so that no result is taken for another request's")
  func arrays() {
    var arrays: [JobArray] = [.firstInstructions, .teacherAnswers, .imageAnswers, .judgeTrial]
    arrays.append(.validationInstructions)
    for iteration in numbers {
      arrays.append(.studentAnswers(iteration: iteration))
      arrays.append(.candidates(iteration: iteration))
      arrays.append(.newInstructions(iteration: iteration))
      arrays.append(.features(of: imageDigest(UInt64(iteration))))
      for number in numbers {
        arrays += PresentationOrder.allCases.map {
          JobArray.judgments(iteration: iteration, order: $0, attempt: number)
        }
        arrays += EvaluationSubject.allCases.map {
          JobArray.evaluation($0, set: number, iteration: iteration)
        }
      }
    }
    #expect(Set(arrays.map(\.name)).count == arrays.count)
  }

  @Test("differ for all phases, whose kinds are single words")
  func phases() {
    let repeated: [(Int) -> RunPhase] = [
      RunPhase.answering, RunPhase.probing, RunPhase.fineTuning, RunPhase.evaluating,
      RunPhase.selecting, RunPhase.assessing, RunPhase.augmenting,
    ]
    let single: [RunPhase] = [.preparing, .bootstrapping, .pretraining, .checkingJudge, .finished]
    let phases = single + repeated.flatMap { numbers.map($0) }
    #expect(Set(phases.map(\.name)).count == phases.count)
    #expect(!phases.contains { $0.kind.contains(" ") })
  }

  @Test("give each first instruction an index that other images do not change")
  func firstInstructions() {
    let images = [imageDigest(1 << 20), imageDigest(.max)]
    let indices = BootstrapPlan(images: images, perImage: 3).items.map(\.index)
    #expect(Set(indices).count == 6 && indices.allSatisfy { $0 >= 0 })
    let alone = BootstrapPlan(images: [images[1]], perImage: 3).items.map(\.index)
    #expect(alone == Array(indices.suffix(3)))
  }
}
