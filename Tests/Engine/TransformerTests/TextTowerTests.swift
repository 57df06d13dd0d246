import ComdFormats
import ComdKernels
import ComdTransformer
import Foundation
import TestSupport
import Testing

/// The golden values are from `make_text_tower.py`.
@Suite("SigLIP's text tower")
struct TextTowerTests {
  private struct Golden: Decodable {
    var texts: [String]
    var embeddings: [[Float]]
  }

  private let golden: Golden

  init() throws {
    let file = URL(filePath: "\(fixtures)/encoders/text.json")
    golden = try JSONDecoder().decode(Golden.self, from: Data(contentsOf: file))
  }

  private func tower(threads: Int = 1) throws -> TextTower {
    let folder = "\(fixtures)/encoders/siglip-with-tokenizer"
    let config = try #require(try TextTowerConfig.find(in: folder))
    return try TextTower(config, folder: folder, on: Compute(threads: threads))
  }

  @Test("has the embeddings of transformers, also for uppercase, empty and overlong texts")
  func embeddings() throws {
    let found = try tower().embeddings(of: golden.texts)
    #expect(relativeDifference(Array(found.joined()), Array(golden.embeddings.joined())) < 1e-5)
    #expect(try golden.texts.filter(tower().truncates) == golden.texts.suffix(1))
  }

  @Test("gives a bit-identical embedding alone, in a batch and on more threads")
  func reproducible() throws {
    let alone = try tower(threads: 3).embeddings(of: [golden.texts[1]])
    #expect(try alone[0] == tower().embeddings(of: golden.texts)[1])
  }

  @Test("is not found in other models", arguments: ["dinov2", "clip"])
  func absent(name: String) throws {
    #expect(try TextTowerConfig.find(in: "\(fixtures)/encoders/\(name)") == nil)
  }
}
