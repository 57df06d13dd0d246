import ComdBasics
import ComdKernels
import Foundation
import ModelTools
import TestSupport
import Testing

@testable import ComdFormats
@testable import ComdTransformer

@Suite("Decoding with a JSON schema")
struct SchemaConstraintTests {
  private let model: Model
  private let tokenizer: Tokenizer
  private let schema: JSONSchema

  init() throws {
    model = try Model.load(fixture("Transformer/smolvlm"))
    tokenizer = try #require(model.tokenizer)
    let text = """
      {"properties": {"color": {"enum": ["red", "blue"]}, "note": {"type": "string"},
        "count": {"type": "integer", "minimum": 10, "maximum": 20}}}
      """
    schema = try JSONSchema(JSONParser.parse(Array(text.utf8), .strict))
  }

  private func request(seed: UInt64, maxTokens: Int) throws -> GenerationInput {
    var input = GenerationInput(
      ModelInput(tokens: tokenizer.encode("a\(seed)")),
      sampling: SamplingParameters(temperature: seed == 0 ? 0 : 1, seed: seed),
      maxTokens: maxTokens, stops: [try #require(tokenizer.endToken)])
    input.schema = try SchemaConstraint(schema, TokenTable(tokenizer))
    return input
  }

  private func generate(_ inputs: [GenerationInput]) throws -> [GeneratedAnswer] {
    try Generator(model: model, compute: Compute(threads: 1)).run(inputs)
  }

  @Test("makes a random model write valid documents, within the limit, alone as in a batch")
  func valid() throws {
    let inputs = try (0..<24).map { try request(seed: $0, maxTokens: $0 % 2 == 0 ? 45 : 400) }
    let answers = try generate(inputs)
    for (input, answer) in zip(inputs, answers) {
      let document = try JSONParser.parse(Array(tokenizer.decode(answer.tokens).utf8), .strict)
      #expect([.string("red"), .string("blue")].contains(document["color"]))
      #expect((10...20).map { JSONValue.integer($0) }.contains { $0 == document["count"] })
      #expect(answer.tokens.count <= input.maxTokens)
      #expect(try generate([input]) == [answer])
    }
    #expect(Set(answers.map(\.stop)) == [.stopToken, .maxTokens])
    #expect(Set(answers.map(\.tokens)).count > 12)
  }

  @Test("is refused if the shortest document exceeds the limit")
  func tooLong() throws {
    let needed = try #require(request(seed: 1, maxTokens: 1).schema).tokensNeeded
    #expect(try generate([request(seed: 1, maxTokens: needed)])[0].tokens.count == needed)
    #expect(throws: InputError.schemaTooLong(tokens: needed, limit: needed - 1)) {
      try generate([request(seed: 1, maxTokens: needed - 1)])
    }
  }

  @Test("keeps the model's token if it is allowed, and otherwise asks among the allowed ones")
  func choice() throws {
    let table = TokenTable(["", "1", "12", "2", "x", "3"].map { Array($0.utf8) })
    let schema = try JSONSchema(.members([("enum", .array([.integer(1), .integer(12)]))]))
    var constraint = try SchemaConstraint(schema, table)
    var asked: [[Int32]?] = []
    func next(_ first: Int32) -> Int32 {
      constraint.next(remaining: 9, stops: [0]) {
        asked.append($0)
        return $0?.first ?? first
      }
    }
    // No stop before the document is complete; then either its second digit or a stop.
    #expect([next(0), next(4)] == [1, 3] && asked == [nil, [1, 2], nil, [3, 0]])
    #expect(constraint.isFinished && !constraint.isEnding)
  }

  @Test(
    "allows the tokens that trying each would, and spells texts with their spaces",
    arguments: ["smollm", "qwen2", "llama-legacy", "llama-metaspace", "gemma"])
  func tokenizers(name: String) throws {
    let file = try Data(contentsOf: URL(filePath: fixture("Formats/tokenizers/\(name).json")))
    let tokenizer = try Tokenizer(json: Array(file), name: name)
    let table = TokenTable(tokenizer)
    let text = #"{"color": "red", "note": "the cat é", "count": 12}"#
    #expect(tokenizer.decode(try #require(table.spell(Array(text.utf8)))) == text)
    for length in 0...text.utf8.count {
      let matcher = try #require(JSONMatcher(schema).advanced(by: text.utf8.prefix(length)))
      let naive = table.bytes.indices.filter {
        !table.bytes[$0].isEmpty && matcher.advanced(by: table.bytes[$0]) != nil
      }
      #expect(table.allowed(after: matcher).sorted() == naive.map(Int32.init))
    }
  }
}
