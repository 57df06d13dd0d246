import Formats
import Kernels
import TestSupport
import Testing

@testable import Transformer

@Suite("A shrunk model")
struct ShrinkTests {
  @Test(
    "is saved, loaded, and encodes an image as one tile with at most as many tokens",
    arguments: [
      ("smolvlm", 8, 4), ("gemma3-vision", 12, 9), ("internvl", 8, 1), ("llava-chat", 8, 4),
    ])
  func families(name: String, resolution: Int, tokens: Int) throws {
    let folder = try TemporaryFolder()
    let shrunk = try Model.load(fixture("Transformer/" + name)).shrunk(toResolution: resolution)
    try shrunk.save(folder: folder.path)
    let loaded = try Model.load(folder.path)
    #expect(loaded.vlm?.imageTokenCount == tokens && loaded.vlm?.tower.imageSize == resolution)
    #expect(loaded.parameters.array == shrunk.parameters.array)
    let image = Image(width: 70, height: 30, pixels: (0..<6_300).map { UInt8($0 % 251) })
    let pixels = try #require(loaded.imageProcessor).pixelValues(of: image)
    #expect((pixels.tileCount, pixels.height, pixels.width) == (1, resolution, resolution))
    let encoder = try #require(ImageEmbedder(loaded, on: try Compute()))
    #expect(try encoder.tokens(of: pixels).count == tokens * loaded.text.hiddenSize)
  }

  @Test("has the same weights at its own resolution")
  func unchanged() throws {
    let model = try Golden("smolvlm").model
    #expect(try model.shrunk(toResolution: 16).parameters.array == model.parameters.array)
  }

  @Test("gives each patch the projector's weights of the four that it replaces")
  func projector() throws {
    let model = try Golden("smolvlm").model
    let columns = try #require(model.vlm).tower.hiddenSize
    let old = try #require(model.projectorTensors()).levels[0].first.weight
    let new = try #require(model.shrunk(toResolution: 8).projectorTensors()).levels[0].first.weight
    #expect(4 * new.count == old.count)
    for index in 0..<new.count {
      let (output, column) = index.quotientAndRemainder(dividingBy: columns)
      let sum = (0..<4).reduce(Float(0)) { $0 + old[(4 * output + $1) * columns + column] }
      #expect(abs(new[index] - sum) < 1e-6)
    }
  }

  @Test("keeps a position embedding that is an outlier, and interpolates the others")
  func sink() throws {
    let model = try Golden("smolvlm").model
    let columns = try #require(model.vlm).tower.hiddenSize
    let table = try #require(model.visionTensors()).positions
    table.fill(1)
    // Row 3, column 0 of 4 × 4.
    table.rows(12..<13, of: columns).fill(16)
    let resized = try #require(model.shrunk(toResolution: 8).visionTensors()).positions
    #expect(resized.rows(2..<3, of: columns).array.allSatisfy { $0 == 16 })
    #expect(resized.rows(1..<2, of: columns).array.allSatisfy { abs($0 - 1) < 1e-5 })
  }

  @Test("is refused with the possible resolutions, or with the reason")
  func refused() throws {
    let expected: [(String, Int, ShrinkError)] = [
      ("smolvlm", 12, .resolution(12, allowed: [4, 8, 16])),
      ("smolvlm", 32, .resolution(32, allowed: [4, 8, 16])),
      ("smolvlm", -4, .resolution(-4, allowed: [4, 8, 16])),
      ("qwen3-vl", 8, .dynamicResolution("qwen3_vl")), ("llama", 8, .noVision),
    ]
    for (name, resolution, error) in expected {
      #expect(throws: error) { try Golden(name).model.shrunk(toResolution: resolution) }
    }
  }
}
