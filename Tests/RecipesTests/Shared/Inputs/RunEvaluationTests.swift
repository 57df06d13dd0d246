import ClusterFixtures
import ComdBackends
import ComdCoordinatorCore
import ComdData
import ComdMessages
import ComdSettings
import ComdSharedRules
import ComdStore
import Foundation
import TestSupport
import Testing

@testable import ComdChat
@testable import ComdCoordinatorRuntime
@testable import ComdSharedSteps

@Suite("A benchmark in a run")
struct RunEvaluationTests {
  @Test("is worded for each model's family, and a limit keeps the rotations of its questions")
  func wording() throws {
    let cluster = try TinyCluster(instructions: 2)
    defer { cluster.remove() }
    let table = cluster.folder + "/MMBench.tsv"
    try """
    index\tquestion\tA\tB\tanswer
    1\tOne?\tx\ty\tA
    2\tTwo?\tx\ty\tA
    1000001\tOne?\ty\tx\tB
    """.write(toFile: table, atomically: false, encoding: .utf8)
    var settings = try RunSettings.load(file: cluster.config)
    settings.models.student.path = fixture("Transformer/smolvlm")
    settings.models.student.chatTemplate = ChatTemplate(
      name: "bare", stop: "<end_of_utterance>", opening: [], system: nil, question: [],
      imagesFirst: .init(), imagesLast: .init(), questionEnd: [], answerLead: "", answerTail: "",
      nextTurn: [])
    let preparation = try Preparation(settings, in: cluster.folder + "/run")
    defer { preparation.store.close() }
    let models = try [settings.models.teacher, settings.models.student].map {
      (try CheckedModel($0.path, $0.chatTemplate), $0.chatTemplate)
    }
    let set = try preparation.readEvaluationSet(
      EvaluationSettings(name: .table, path: table, limit: 1), titled: "t", for: models)
    #expect(set.scored.items.map(\.name) == ["1", "1000001"])
    #expect(
      set.asked.items[0].text == "Question: One?\nChoices:\nA. x\nB. y\nAnswer with a letter.")
    #expect(set.asked.items[0].answerPrefix == "Answer:")
    let teacher = try #require(set.likelihood?.teacherItems?.first)
    #expect(teacher.text.hasPrefix("One?\nA. x") && teacher.answerPrefix == nil)
    #expect(teacher.choices == ["A", "B"])
  }
}
