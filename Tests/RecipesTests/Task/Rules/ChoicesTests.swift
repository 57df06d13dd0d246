import ComdFormats
import ComdTaskRules
import Foundation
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
    // Odds of 2 and 8, whose geometric mean is 4.
    let prior = choices.prior(from: [[2, 1], [8, 1]].map { $0.map { log($0) } })
    let odds = 4 / pow(4, 0.8)
    #expect(
      isClose(
        choices.probabilities([log(0.8), log(0.2)], prior: prior),
        [odds, 1].map { $0 / (odds + 1) }))
    #expect(choices.probabilities([log(0.6), log(0.4)], prior: prior)[0] < 0.5)
  }

  @Test(
    "are not corrected where the model is certain, or the choice is right about an empty image",
    arguments: [
      ("cat", 0.85, 0.6, false), ("cat", 0.85, 0.91, true), ("none of these", 0.85, 0.6, true),
      ("No", 0.85, 0.6, true), ("nose", 0.85, 0.6, false), ("keine", 0.97, 0.6, true),
    ] as [(String, Float, Float, Bool)])
  func trusted(name: String, onEmptyImages: Float, onImage: Float, isKept: Bool) throws {
    let choices = try Choices([name, "dog"])
    let prior = choices.prior(from: [[log(onEmptyImages), log(1 - onEmptyImages)]])
    #expect(
      (choices.probabilities([log(onImage), log(1 - onImage)], prior: prior)[0] > 0.5) == isKept)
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
