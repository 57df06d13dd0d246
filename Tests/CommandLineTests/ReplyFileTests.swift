import TestSupport
import Testing

@testable import CommandLineTool

@Suite("A file of replies")
struct ReplyFileTests {
  @Test("loses only the truncated line, not the one after it")
  func truncated() throws {
    let folder = try TemporaryFolder()
    let path = try folder.write("replies", "[1,10]\n[2,")
    var file = try ReplyFile<Int, [Int]>(path) { $0[0] }
    try file.append([3, 30])
    #expect(try ReplyFile<Int, [Int]>(path) { $0[0] }.replies == [1: [1, 10], 3: [3, 30]])
  }
}
