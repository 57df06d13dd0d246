import ComdMessages
import TestSupport
import Testing

@Suite("A generation result")
struct GenerationResultTests {
  private let whole = GenerationResult(
    text: "a", tokens: [1, 2], stop: .stopToken, promptTokens: 3, logprobs: [-1, -2],
    choiceLogprobs: [-0.5, -1], scores: JudgeScores(7, 2))

  @Test("agrees with one that lacks probabilities, but not with one that differs in a single bit")
  func agreement() {
    let earlier = GenerationResult(text: "a", tokens: [1, 2], stop: .stopToken, promptTokens: 3)
    #expect(whole.agrees(with: whole) && whole.agrees(with: earlier) && earlier.agrees(with: whole))
    let changes: [(inout GenerationResult) -> Void] = [
      { $0.logprobs[1] = $0.logprobs[1].nextUp },
      { $0.choiceLogprobs[0] = $0.choiceLogprobs[0].nextUp },
      { $0.scores = JudgeScores(7, 2.01) }, { $0.text = "b" }, { $0.tokens[0] = 4 },
      { $0.stop = .maxTokens }, { $0.promptTokens = 4 },
    ]
    for change in changes {
      var other = whole
      change(&other)
      #expect(!whole.agrees(with: other))
    }
  }

  @Test("from an endpoint agrees with another whatever their token logprobs")
  func endpoint() {
    var (first, second) = (whole, whole)
    (first.tokens, second.tokens, second.logprobs) = ([], [], [-1.01, -2])
    #expect(first.agrees(with: second))
  }

  @Test("has only finite logprobs")
  func clamped() {
    let values: [Double] = [-.infinity, .nan, -1e300, 1e-9, -0.5]
    #expect(values.map(Float.init(logprob:)) == [-9999, -9999, -9999, 0, -0.5])
  }
}

@Suite("A fine-tuning request")
struct FineTuningRequestTests {
  @Test("is read back from its canonical encoding, and from no other bytes")
  func address() throws {
    let request = JobRequest.fineTuning(
      ExternalFineTuning(
        student: digest(1), samples: digest(2), command: "train --lr={learning_rate}", batch: 8,
        epochs: 3, learningRate: 2e-5, seed: 77))
    let bytes = request.canonicalBytes
    #expect(try JobRequest(canonicalBytes: bytes) == request)
    for other in [bytes + [0], Array(bytes.dropLast())] {
      #expect(throws: MalformedBytes.self) { try JobRequest(canonicalBytes: other) }
    }
  }
}
