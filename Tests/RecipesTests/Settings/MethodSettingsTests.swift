import ComdOpenEndedRules
import ComdSettings
import ComdSharedRules
import TestSupport
import Testing

@Suite("The settings of a run with instructions")
struct MethodSettingsTests {
  private func read(_ method: String, in text: String = least) throws -> RunSettings {
    try RunSettings.parse(text + "method: { \(method) }", file: "/there/cluster.yaml")
  }

  @Test("follow their preset", arguments: MethodPreset.allCases)
  func presets(preset: MethodPreset) throws {
    let settings = try read("preset: \(preset.rawValue)")
    #expect(settings.method.instructionsPerRequest == (preset == .standard ? 4 : 1))
    #expect(settings.method.judgesShortAnswers == (preset == .paper))
    #expect(settings.method.joinsTurns == (preset == .paper))
    #expect(settings.method.trainsOnAllInstructions == (preset != .paper))
    #expect(settings.method.asksAboutNewImages == (preset != .paper))
    #expect(settings.method.duplicates == (preset == .paper ? .rougeL : .contentWords))
    let hasStandardPrompts = try settings.loadPrompts() == PromptSet()
    #expect(hasStandardPrompts == (preset != .smallTeacher))
  }

  @Test(
    "are the same after they are saved and read again", arguments: MethodPreset.allCases,
    [
      "", "max_teacher_requests: 500", "scores: agreement", "scores: written",
      "scores: expected", "duplicates: content-words, turns: context", "duplicates: rouge-l",
    ])
  func roundTrip(preset: MethodPreset, keys: String) throws {
    let settings = try read("preset: \(preset.rawValue), \(keys)")
    #expect(try RunSettings.parse(settings.redacted, file: "/a.yaml") == settings)
  }

  @Test("have a resolution for the teacher and for the student, which are saved")
  func resolutions() throws {
    let text = least.replacing("path: t", with: "path: t, resolution: 64")
      .replacing("path: s", with: "path: s, resolution: 512")
    let saved = try RunSettings.parse(read("", in: text).redacted, file: "/a.yaml")
    #expect(saved.models.teacher.resolution == .pixels(64))
    #expect(try read("").models.student.resolution == .auto)
    #expect(saved.models.student.resolution == .pixels(512))
  }

  @Test("send all answers to a judge that the user asks for, even under a limit")
  func judge() throws {
    let withJudge = least.replacing("data:", with: "  judge: { path: j }\ndata:")
    let limited = try read("max_teacher_requests: 500", in: withJudge)
    #expect(limited.method.judgesShortAnswers && limited.method.scores == .expected)
    #expect(try read("scores: written").method.judgesShortAnswers)
    #expect(try !read("scores: agreement", in: withJudge).method.judgesShortAnswers)
    #expect(try read("preset: paper, scores: agreement").method.requestsReservedForJudge == 0)
  }

  @Test("ask for no lists if the user has a prompt only for single instructions")
  func ownPrompt() throws {
    let folder = try TemporaryFolder()
    let text = least + "prompts: \(folder.path)\n"
    try folder.write("augmentor.txt", "{task} {question}")
    #expect(try read("", in: text).method.instructionsPerRequest == 1)
    let own = try PromptSet(replacing: [.augmentor: "{task} {question}"]).augmentor
    #expect(try read("preset: small-teacher", in: text).loadPrompts().augmentor == own)

    try folder.write("augmentor_list.txt", "{questions}")
    #expect(try read("", in: text).method.instructionsPerRequest == 4)
    withExtendedLifetime(folder) {}
  }

  @Test(
    "hold out a validation set from 50 instructions on",
    arguments: [(49, 0), (50, 10), (1_000, 200), (4_000, 200), (6_000, 300), (80_000, 500)])
  func validation(instructions: Int, expected: Int) throws {
    #expect(try read("").data.validationSize(of: instructions) == expected)
  }
}
