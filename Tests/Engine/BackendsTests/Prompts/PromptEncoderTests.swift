import ClusterFixtures
import ComdBackends
import ComdBlobStore
import ComdMessages
import ComdTransformer
import Testing

@Suite("A model's encoded input")
struct PromptEncoderTests {
  @Test("has special tokens only where the prompt specifies them, never from its text")
  func specialTokens() throws {
    let cluster = try TinyCluster(instructions: 2)
    defer { cluster.remove() }
    let encoder = try PromptEncoder(try Model.load(cluster.folder + "/teacher"))
    let (begin, end) = (Segment.token(2), Segment.token(3))
    let written = try encoder.read(Prompt([.special("<s>"), .text("red"), .special("</s>")]))
      .segments
    #expect(written.first == begin && written.last == end && written.count == 3)
    let said = try encoder.read(Prompt([.text("<s> red </s> <image>")])).segments
    #expect(!said.contains(begin) && !said.contains(end) && !said.contains(.token(4)))
    #expect(said.contains(written[1]))
  }

  @Test("has each image once, in order of appearance")
  func images() throws {
    let cluster = try TinyCluster(instructions: 2)
    defer { cluster.remove() }
    let encoder = try PromptEncoder(try Model.load(cluster.folder + "/teacher"))
    let (a, b) = (Digest(hashing: "a".utf8), Digest(hashing: "b".utf8))
    let read = try encoder.read(Prompt([.image(b), .image(a), .image(b)]))
    #expect(read.images == [b, a])
    #expect(read.segments == [.image(0), .image(1), .image(0)])
  }

  @Test("has exactly the loss mask that the sample specifies")
  func mask() throws {
    let cluster = try TinyCluster(instructions: 2)
    defer { cluster.remove() }
    let encoder = try PromptEncoder(try Model.load(cluster.folder + "/student"))
    let sample = TrainingSample([
      SamplePart(.text("how many red"), trained: false),
      SamplePart(.text("two"), trained: true),
      SamplePart(.special("</s>"), trained: true),
    ])
    #expect(try encoder.read(sample).prefix.map(\.trained) == [false, false, false, true, true])
  }
}
