import ComdKernels
import Foundation
import Testing

@testable import ComdTaskRules

@Suite("Margin sampling")
struct MarginSamplingTests {
  @Test("takes the smallest margin first, and then no copy of that image")
  func copies() throws {
    let features: [[Float]] = [[1, 0, 0], [1, 0, 0], [1, 0, 0], [0, 1, 0], [0, 0, 1]]
    let margins = [0.2, 0.1, 0.2, 2, 1]
    #expect(diverseSample(3, margins: margins, features: features, on: try Compute()) == [1, 4, 3])
    #expect(
      Set(diverseSample(9, margins: margins, features: features, on: try Compute())).count == 5)
  }

  @Test("is as unsure as the least sure head, and expects the teacher's noise")
  func uncertainty() {
    let both = Uncertainty([[0.9, 0.1].map(log), [0.2, 0.2, 0.6].map(log)], noise: [0, 0])
    #expect(abs(both.margin - log(3)) < 1e-9 && abs(both.error - 0.46) < 1e-6)
    #expect(abs(Uncertainty([[0, -100]], noise: [0.2]).error - 0.1) < 1e-6)
  }
}
