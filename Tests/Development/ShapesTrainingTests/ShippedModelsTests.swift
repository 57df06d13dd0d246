import ComdFormats
import ComdMessages
import ComdOpenEndedRules
import ComdShapes
import ComdTransformer
import Foundation
import ShapesTraining
import TestSupport
import Testing

@Suite("The bundled Shapes models")
struct ShippedModelsTests {
  private let folder = repository.appending(path: "Models/shapes")
  private let prompts: PromptSet

  init() throws { prompts = try PromptSet(replacing: worldPrompts()) }

  private func answering(_ name: String) throws -> AnsweringModel {
    let model = try Model.load(folder.appending(path: name).path)
    let tokenizer = try #require(model.tokenizer)
    return try AnsweringModel(
      model: model, encoder: LessonEncoder(tokenizer: tokenizer, sight: .drawing))
  }

  @Test("take at most 12 MB, and their vocabulary covers the current questions and prompts")
  func size() throws {
    let names = try FileManager.default.subpathsOfDirectory(atPath: folder.path)
    let sizes = try names.map { name in
      let url = folder.appending(path: name)
      return try url.resourceValues(forKeys: [.fileSizeKey, .isRegularFileKey]).fileSize ?? 0
    }
    #expect(names.count { $0.hasSuffix(".safetensors") } == 2)
    #expect(sizes.reduce(0, +) <= 12_000_000)
    let words = try worldTokenizer(prompts: worldPrompts())
    for name in ["teacher", "student"] {
      let model = try Model.load(folder.appending(path: name).path)
      #expect(try #require(model.tokenizer).encoded() == words.encoded(), "\(name)")
    }
  }

  @Test("are an accurate teacher and a student with much room to improve")
  func answers() throws {
    // Scenes that neither model was trained on, three for each kind of question.
    let items = evaluationQuestions(from: .evaluation, perKind: 3, seed: 77)
    #expect(items.count == 3 * QuestionKind.allCases.count)
    let teacher = graded(items, try answering("teacher").answers(to: items, prompts))
    #expect(teacher.mean >= 85, "\(teacher.mean)")
    let student = graded(items, try answering("student").answers(to: items, prompts))
    #expect((10...60).contains(student.mean), "\(student.mean)")
  }

  @Test("are a judge that picks the correct one of two answers, in both orders")
  func judges() throws {
    let items = Array(evaluationQuestions(from: .evaluation, perKind: 2, seed: 78).prefix(50))
    var random = SeededRandom(seed: 78, "mistakes")
    let mistakes = items.map { $0.scene.mistake(about: $0.exercise, using: &random) }
    let truths = items.map { $0.exercise.answer.text }
    let judge = try answering("teacher")
    // The correct answer in both positions, to rule out position bias.
    for (teacher, student) in [(truths, mistakes), (mistakes, truths)] {
      let result = try judging(items, teacher: teacher, student: student, judge: judge, prompts)
      #expect(result.pairs == 50 && result.unread == 0)
      #expect(100 * result.agreed >= 85 * result.pairs && result.consistent >= 40, "\(result)")
    }
  }
}
