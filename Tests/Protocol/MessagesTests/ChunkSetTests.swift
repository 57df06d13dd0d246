import ComdMessages
import Testing

@Suite("A set of chunks")
struct ChunkSetTests {
  @Test("round-trips through bytes", arguments: [0, 1, 7, 8, 63, 64, 65, 200])
  func bytes(chunkCount: Int) {
    var set = ChunkSet(none: chunkCount)
    for chunk in stride(from: 0, to: chunkCount, by: 3) { set.insert(chunk) }
    #expect(set.bytes.count == (chunkCount + 7) / 8)
    #expect(ChunkSet(set.bytes, of: chunkCount) == set)
    #expect(set.count == (chunkCount + 2) / 3)
    let all = ChunkSet(all: chunkCount)
    #expect(all.isWhole && ChunkSet(all.bytes, of: chunkCount) == all)
    #expect((0..<chunkCount).allSatisfy { all.contains($0) && set.contains($0) == ($0 % 3 == 0) })
  }

  @Test("counts each chunk once")
  func once() {
    var set = ChunkSet(none: 2)
    set.insert(1)
    set.insert(1)
    #expect(set.count == 1 && !set.isWhole)
  }

  @Test("rejects too few or too many bytes, and bits beyond its end")
  func refused() {
    #expect(ChunkSet([0xFF], of: 9) == nil)
    #expect(ChunkSet([0xFF, 1, 0], of: 9) == nil)
    #expect(ChunkSet([0xFF, 2], of: 9) == nil)
    #expect(ChunkSet([0xFF, 1], of: 9)?.isWhole == true)
  }
}
