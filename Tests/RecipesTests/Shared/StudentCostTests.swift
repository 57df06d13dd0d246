import ComdSettings
import ComdSharedSteps
import ComdTransformer
import TestSupport
import Testing

@Suite("The student of a forecast")
struct StudentCostTests {
  @Test(
    "has the tiles of its resolution before it is converted",
    arguments: [(TaskSettings.Resolution.auto, 1), (.pixels(16), 1), (.pixels(32), 5)])
  func tiles(resolution: TaskSettings.Resolution, expected: Int) throws {
    let student = ModelSettings.student(path: fixture("Transformer/smolvlm"))
    var settings = RunSettings(
      models: ModelsSettings(teacher: .teacher(path: "t"), student: student),
      data: DataSettings(instructions: "q", images: "i"))
    settings.models.student.resolution = resolution
    #expect(try outlineForForecast(settings).cost(of: SampleShape.typical.size).tiles == expected)
  }
}
