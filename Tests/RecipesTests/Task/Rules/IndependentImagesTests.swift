import ComdFormats
import ComdMessages
import Testing

@testable import ComdSharedRules
@testable import ComdTaskRules

@Suite("Images that are not independent")
struct IndependentImagesTests {
  /// A pattern of 8 × 4 blocks, twice as wide as high, under one of the 8 symmetries.
  private static func thumbnail(scene: Int, symmetry: Int = 0, exposure: Double = 1) -> Thumbnail {
    var random = SeededRandom(seed: UInt64(scene))
    let blocks = (0..<3 * 32).map { _ in random.below(256) }
    let isTurned = symmetry >= 4
    let width = isTurned ? 16 : 32
    let pixels = (0..<3 * 512).map { index in
      var (y, x) = (index / 3).quotientAndRemainder(dividingBy: width)
      if isTurned { swap(&x, &y) }
      if symmetry % 2 == 1 { x = 31 - x }
      if symmetry % 4 >= 2 { y = 15 - y }
      let value = blocks[3 * (y / 4 * 8 + x / 4) + index % 3]
      return UInt8(Double(value) * exposure)
    }
    return Thumbnail(Image(width: width, height: 512 / width, pixels: pixels))
  }

  @Test("include mirrored and rotated copies, also in another exposure", arguments: 0..<8)
  func symmetries(symmetry: Int) {
    let original = Self.thumbnail(scene: 1)
    for exposure in [1, 0.6] {
      let copy = Self.thumbnail(scene: 1, symmetry: symmetry, exposure: exposure)
      #expect(original.resembles(copy) && copy.resembles(original))
      #expect(!Self.thumbnail(scene: 2).resembles(copy))
    }
  }

  @Test(
    "stay on one side of the split, also if they are read after the groups were formed",
    arguments: [(Grouping.auto, 1_000), (.auto, 60), (.folder, 1_000)])
  func split(grouping: Grouping, requests: Int) throws {
    // Each symmetry has its own folders.
    let names = (0..<480).map { "\($0 % 8)-\($0 / 80)/\($0 / 8)-\($0 % 8)x" }
    var request = SplitRequest(names: names, requestsMax: requests, seed: 1)
    request.grouping = grouping
    // Candidates for selection lie beyond the sample in which groups are looked for.
    request.candidateCount = 480
    let drawn = try drawSplit(request) { names in
      names.map { name in
        let numbers = name.split { !$0.isNumber }.compactMap { Int($0) }
        let digest = Digest(words: (UInt64(numbers[2]), UInt64(numbers[0]), 0, 0))
        return (digest, Self.thumbnail(scene: numbers[2], symmetry: numbers[0]))
      }
    }
    let split = drawn.split
    let held = Set(split.validation.map(\.digest.words.0))
    #expect(!held.isEmpty)
    #expect(
      held.isDisjoint(with: (split.training + (split.candidates ?? [])).map(\.digest.words.0)))
  }

  @Test(
    "are not new: copies, further images of a group and, if they are groups, known folders",
    arguments: [
      (Grouping.auto, ["a/new", "b/new", "b/next"]), (.folder, ["b/new"]),
      (.none, ["c/mirrored", "a/new", "b/new", "b/next", "d/darker"]),
    ])
  func newImages(grouping: Grouping, expected: [String]) {
    let known: [(String, Thumbnail?)] =
      (10..<20).map { ("a/old\($0)", Self.thumbnail(scene: $0)) } + [("gone/old", nil)]
    let candidates = [
      ("c/mirrored", Self.thumbnail(scene: 10, symmetry: 1)),
      ("e/equal", Self.thumbnail(scene: 11)),
      ("a/new", Self.thumbnail(scene: 1)),
      ("b/new", Self.thumbnail(scene: 2)),
      ("b/next", Self.thumbnail(scene: 3)),
      ("d/darker", Self.thumbnail(scene: 2, exposure: 0.6)),
    ]
    #expect(grouping.newImages(among: candidates, beside: known) == expected)
  }

  @Test("are not new if they are other frames of a known video")
  func frames() {
    func frame(_ clip: Int, _ number: Int) -> (String, Thumbnail) {
      let scene = priorImage(8 * clip + 3).pixels
      let pixels = Array(scene.dropFirst(12 * number) + scene.prefix(12 * number))
      return (
        "clip\(clip)_\(number).png", Thumbnail(Image(width: 256, height: 256, pixels: pixels))
      )
    }
    let known = (0..<4).flatMap { clip in (0..<4).map { frame(clip, 4 * $0) } }
    let candidates = (0..<5).flatMap { clip in (0..<8).map { frame(clip, 2 * $0 + 1) } }
    #expect(Grouping.auto.newImages(among: candidates, beside: known) == ["clip4_1.png"])
  }

  @Test("are noted if a validation image has only a similar training image")
  func neighbors() throws {
    var request = SplitRequest(names: (0..<80).map(String.init), requestsMax: 100, seed: 1)
    request.grouping = .none
    let drawn = try drawSplit(request) { names in
      names.map { name in
        // The first 40 are one scene, with an object in different places.
        let number = Int(name) ?? 0
        var random = SeededRandom(seed: UInt64(number < 40 ? 0 : number))
        var pixels = (0..<768).map { _ in UInt8(random.below(256)) }
        for index in 18 * (number % 40)..<18 * (number % 40 + 1) { pixels[index] ^= 128 }
        let image = Image(width: 16, height: 16, pixels: pixels)
        return (Digest(words: (UInt64(number), 0, 0, 0)), Thumbnail(image))
      }
    }
    let expected = drawn.split.validation.map(\.digest).filter { $0.words.0 < 40 }
    #expect(drawn.findNeighbored() == expected && !expected.isEmpty)
  }
}
