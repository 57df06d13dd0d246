import ComdFormats
import ComdMessages
import ComdOpenEndedRules
import ComdShapes
import Foundation
import ShapesTraining
import TestSupport
import Testing

@Suite("Shapes lessons")
struct LessonTests {
  @Test("are determined by their seed and index")
  func deterministic() throws {
    let writer = LessonWriter(prompts: try PromptSet(replacing: worldPrompts()), seed: 5)
    let mix = TeacherMix(answers: 4, judgements: 3, minNewInstructions: 2, captions: 1)
    for index in 0..<UInt64(8) {
      #expect(
        writer.teacherLesson(index, items: 6, mix: mix)
          == writer.teacherLesson(index, items: 6, mix: mix))
    }
    #expect(
      writer.teacherLesson(1, items: 6, mix: mix) != writer.teacherLesson(2, items: 6, mix: mix))
  }

  @Test("use no scene from the run or evaluation splits")
  func splits() throws {
    let writer = LessonWriter(prompts: try PromptSet(replacing: worldPrompts()), seed: 5)
    for index in 0..<UInt64(200) {
      let lesson = writer.studentLesson(index, items: 4, kinds: QuestionKind.read)
      #expect(lesson.scene.split == .building)
    }
    for item in evaluationQuestions(from: .evaluation, perKind: 3, seed: 1) {
      #expect(item.scene.split == .evaluation)
    }
  }

  @Test("for the student's base model exclude the tasks that a run trains it on")
  func validation() throws {
    let writer = LessonWriter(prompts: try PromptSet(replacing: worldPrompts()), seed: 5)
    let captions = Set(writer.prompts.captions)
    var asked = 0
    for index in 0..<UInt64(100) {
      let items = writer.studentLesson(index, items: 8, kinds: QuestionKind.read).items
      // One item of each lesson requests the caption.
      for item in items where !captions.contains(item.question) {
        let question = try #require(Question(parsing: item.question), "\(item.question)")
        #expect(!QuestionKind.unseen.contains(question.query.kind), "\(item.question)")
        asked += 1
      }
      #expect(items.count { captions.contains($0.question) } == 1)
    }
    #expect(asked > 600)
    let left = Set(QuestionKind.unseen.map(\.dimension))
    #expect(left == Set(Dimension.allCases), "every dimension has an unseen question kind")
  }

  @Test("for the judge pair answers with the oracle's scores, in the format that a run parses")
  func judging() throws {
    let writer = LessonWriter(prompts: try PromptSet(replacing: worldPrompts()), seed: 5)
    let mix = TeacherMix(answers: 0, judgements: 1, minNewInstructions: 0, captions: 0)
    var wins = 0
    for index in 0..<UInt64(40) {
      let lesson = writer.teacherLesson(index, items: 4, mix: mix)
      for item in lesson.items {
        let scores = try #require(parseJudgment(item.answer, order: .teacherFirst))
        let (question, first, second) = try judged(item.question)
        #expect(scores.teacher == Double(lesson.scene.score(first, to: question.query)))
        #expect(scores.student == Double(lesson.scene.score(second, to: question.query)))
        if scores.teacher > scores.student { wins += 1 }
      }
    }
    #expect((40...120).contains(wins), "the first answer is the better one in \(wins) of 160")
  }

  /// Parses a judge's prompt back into its parts.
  private func judged(
    _ text: String
  ) throws -> (question: Question, first: String, second: String) {
    let parts = try #require(
      text.wholeMatch(of: /(.*)\nfirst answer : (.*) \.\nsecond answer : (.*) \.\njudge both \.\n?/)
    )
    let question = try #require(Question(parsing: String(parts.1)), "\(parts.1)")
    return (question, String(parts.2), String(parts.3))
  }

  @Test("contain no out-of-vocabulary word")
  func vocabulary() throws {
    let texts = try worldPrompts()
    let tokenizer = try worldTokenizer(prompts: texts)
    let unknown = try #require(tokenizer.specialToken("<unk>"))
    let writer = LessonWriter(prompts: try PromptSet(replacing: texts), seed: 9)
    let mix = TeacherMix(answers: 3, judgements: 3, minNewInstructions: 3, captions: 1)
    for index in 0..<UInt64(300) {
      for item in writer.teacherLesson(index, items: 10, mix: mix).items {
        for text in [item.question, item.answer] {
          let tokens = tokenizer.encode(text)
          #expect(!tokens.contains(unknown), "\(text)")
          #expect(tokenizer.decode(tokens) == text.replacing("\n", with: " "))
        }
      }
    }
  }
}

/// The prompts bundled with the Shapes models.
func worldPrompts() throws -> [PromptRole: String] {
  let folder = repository.appending(path: "Examples/shapes/prompts")
  var texts: [PromptRole: String] = [:]
  for role in worldPromptRoles {
    texts[role] = try String(contentsOf: folder.appending(path: role.fileName), encoding: .utf8)
  }
  return texts
}
