import ComdDistillation
import ComdSettings
import Testing

@testable import Comd
@testable import CommandLineTool
@testable import ComdRecipes

@Suite("The estimate of a run's requests to endpoints")
struct ServerRequestsTests {
  private func requests(_ method: String, inLists: Bool = false) throws -> [String: Int] {
    var settings = try RunSettings.parse(
      """
      models: { teacher: { endpoint: "http://127.0.0.1:1/v1", model: m }, student: { path: s } }
      data: { instructions: i, images: p }
      method: { \(method) }
      """, file: "/there/cluster.yaml")
    settings.method.hasListPrompt = inLists
    var inputs = InputReport()
    (inputs.questions, inputs.validation) = (100, 7)
    return Dictionary(
      uniqueKeysWithValues: ServerRequests.all(settings, inputs).map { ($0.role, $0.requests) })
  }

  @Test("counts the new instructions of later iterations, and judgements in both orders")
  func later() throws {
    #expect(
      try requests("iterations: 3, min_new_instructions: 50")
        == ["teacher": 207, "judge": 2 * (24 + 100 + 150 + 20), "augmentor": 100])
    #expect(
      try requests("iterations: 4, scores: agreement") == ["teacher": 407, "augmentor": 300])
    #expect(
      try requests("iterations: 3, preset: paper")
        == ["teacher": 107, "judge": 2 * 244, "augmentor": 200])
  }

  @Test("counts one request to the augmentor for each list")
  func lists() throws {
    let counts = try requests("iterations: 4, scores: agreement", inLists: true)
    #expect(counts == ["teacher": 407, "augmentor": 75])
  }

  @Test("does not overflow with the largest values that the settings allow")
  func large() throws {
    #expect(try requests("iterations: 1000, min_new_instructions: 10000000").count == 3)
  }
}
