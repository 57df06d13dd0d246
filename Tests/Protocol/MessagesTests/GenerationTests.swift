import ComdMessages
import TestSupport
import Testing

@Suite("A generation request")
struct GenerationRequestTests {
  let digest = Digest(words: (1, 2, 3, 4))

  private func request(
    _ parts: [PromptPart], temperature: Double = 0.5, topP: Double = 1, maxTokens: Int = 8,
    seed: UInt64 = 1, stops: [String] = [], precision: Precision = .f32, form: ReplyForm = .text
  ) -> GenerationRequest {
    GenerationRequest(
      model: digest, prompt: Prompt(parts),
      sampling: Sampling(
        temperature: temperature, topP: topP, maxTokens: maxTokens, seed: seed, stops: stops),
      precision: precision, form: form)
  }

  @Test("has a distinct encoding for every input that a result depends on")
  func distinct() {
    var otherModel = request([.text("ab")])
    otherModel.model = Digest(words: (1, 2, 3, 5))
    let requests = [
      request([.text("ab")]), otherModel, request([.text("a"), .text("b")]),
      request([.special("ab")]), request([.text("ab"), .image(digest)]),
      request([.image(digest), .text("ab")]), request([]), request([.text("")]),
      request([.text("ab")], temperature: 0), request([.text("ab")], topP: 0.9),
      request([.text("ab")], maxTokens: 9), request([.text("ab")], seed: 2),
      request([.text("ab")], stops: ["x"]), request([.text("ab")], stops: ["x", ""]),
      request([.text("ab")], stops: ["", "x"]), request([.text("ab")], precision: .bf16),
      request([.text("ab")], precision: .int8), request([.text("ab")], form: .scores(lead: "")),
      request([.text("ab")], form: .scores(lead: " ")),
      request([.text("ab")], form: .preference(lead: " ")),
      request([.text("ab")], precision: .bf16, form: .scores(lead: "")),
      request([.text("ab")], form: .choice(["a", "b"], lead: "")),
      request([.text("ab")], form: .choice(["ab"], lead: "")),
    ]
    #expect(Set(requests.map(\.canonicalBytes)).count == requests.count)
  }

  @Test("has a stable encoding across versions, so that cached results stay valid")
  func pinned() {
    let bytes = request([.text("é"), .special("</s>"), .image(digest)], stops: ["</s>"])
      .canonicalBytes
    #expect(bytes.count == 14 + 32 + 8 + (9 + 2) + (9 + 4) + (9 + 32) + 5 * 8 + (9 + 4))
    #expect(bytes.starts(with: Array("comd-request-1".utf8) + digest.bytes))
    #expect(checksum(bytes) == 1_391_154_765_474_485_853)
  }

  @Test("returns its first image")
  func image() {
    #expect(Prompt([.text("a"), .image(digest), .text("b")]).image == digest)
    #expect(Prompt([.text("a")]).image == nil)
  }
}

@Suite("A set of training arguments")
struct TrainingArgumentsTests {
  @Test("takes one step per batch, including partial ones, in all epochs")
  func steps() {
    var arguments = TrainingArguments(learningRate: 1e-3, trained: .all, seed: 1)
    #expect(arguments.steps(samples: 16) == 1)
    #expect(arguments.steps(samples: 17) == 2)
    #expect(arguments.steps(samples: 0) == 0)
    arguments.epochs = 3
    #expect(arguments.steps(samples: 33) == 9)
  }
}

@Suite("Ids and moments")
struct OrderTests {
  @Test("sort by their numbers and names")
  func order() {
    #expect(JobID(2) < JobID(10))
    #expect(WorkerID(name: "a", incarnation: 9) < WorkerID(name: "b", incarnation: 1))
    #expect(WorkerID(name: "a", incarnation: 1) < WorkerID(name: "a", incarnation: 2))
    #expect(TrainingID.pretraining < TrainingID(iteration: 1))
    #expect(Moment.zero < Moment.zero + .milliseconds(1))
    #expect(Moment.zero + .seconds(3) - Moment(sinceStart: .seconds(1)) == .seconds(2))
  }
}
