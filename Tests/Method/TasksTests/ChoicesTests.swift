import Formats
import Foundation
import Tasks
import Testing

@Suite("The choices of a task")
struct ChoicesTests {
  private func isClose(_ found: [Double], _ expected: [Double]) -> Bool {
    found.elementsEqual(expected) { abs($0 - $1) < 1e-6 }
  }

  @Test("count a reply with a capital letter, unless that is a choice of its own")
  func spellings() throws {
    let choices = try Choices(["cat", "turkey", "Turkey", "7"])
    #expect(choices.spellings == ["cat", "turkey", "Turkey", "7", "Cat"])
    let found = choices.probabilities([0.1, 0.2, 0.25, 0.05, 0.4].map { log($0) })
    #expect(isClose(found, [0.5, 0.2, 0.25, 0.05]))
  }

  @Test("are corrected for the bias that the model has on images without content")
  func calibration() throws {
    let choices = try Choices(["A", "B"])
    // Odds of 16 and 64, whose geometric mean is 32. To the power of 0.8, that is 16.
    let prior = choices.prior(from: [[16, 1], [64, 1]].map { $0.map { log($0 / 65) } })
    #expect(isClose(choices.probabilities([log(0.8), log(0.05)], prior: prior), [0.5, 0.5]))
    #expect(
      isClose(choices.probabilities([log(0.5), log(0.5)], prior: prior), [1 / 17.0, 16 / 17.0]))
  }

  @Test("have finite probabilities even if the model rules a choice out")
  func impossible() throws {
    let choices = try Choices(["A", "B"])
    let prior = choices.prior(from: [[0, -.infinity]])
    #expect(isClose(choices.probabilities([0, -.infinity], prior: prior), [1, 0]))
  }

  @Test(
    "are refused if too few, empty or repeated", arguments: [["a"], ["a", ""], ["a", "b", "a"]])
  func refused(names: [String]) { #expect(throws: Choices.Invalid.self) { try Choices(names) } }

  @Test("are calibrated on images that differ from each other, and never change")
  func images() {
    let images = (0..<priorImageCount).map(priorImage)
    #expect(Set(images).count == images.count)
    #expect(images.reduce(0) { $1.pixels.reduce($0) { $0 &* 31 &+ UInt32($1) } } == 680_125_879)
  }
}
