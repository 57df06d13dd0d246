import ComdData
import Testing

@Suite("The forecast for twice as many answers")
struct LearningCurveTests {
  @Test("continues a power law")
  func powerLaw() throws {
    let forecast = try #require(agreementAfterDoubling([(100, 0.6), (400, 0.8), (1_600, 0.9)]))
    #expect(abs(forecast - 0.929289) < 1e-6)
  }

  @Test("never falls, and at most halves the error")
  func limits() {
    #expect(agreementAfterDoubling([(1, 0.9), (2, 0.8), (3, 0.75)]) == 0.75)
    #expect(agreementAfterDoubling([(4, 0), (5, 0.5), (6, 0.75)]) == 0.875)
  }

  @Test("needs three points that are far enough apart")
  func few() {
    #expect(agreementAfterDoubling([(100, 0.6), (400, 0.8)]) == nil)
    #expect(agreementAfterDoubling([(100, 0.6), (110, 0.8), (120, 0.9)]) == nil)
  }
}
