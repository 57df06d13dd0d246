import ClusterFixtures
import ComdBackends
import ComdBlobStore
import ComdChat
import ComdMessages
import ComdPlatform
import ComdTransformer
import Foundation
import Testing

@Suite("A model before a run")
struct CheckedModelTests {
  @Test("counts tokens as a worker does, including images")
  func length() throws {
    let cluster = try TinyCluster(instructions: 2)
    defer { cluster.remove() }
    let path = cluster.folder + "/teacher"
    let checked = try CheckedModel(path, .plain)
    let prompt = Prompt([
      .special("<s>"), .image(Digest(hashing: "a".utf8)), .text("how many red\nare there"),
    ])
    let read = try PromptEncoder(try Model.load(path)).read(prompt).segments
    // An image is one segment, and takes 9 positions.
    #expect(checked.length(of: prompt) == read.count - 1 + 9)
    #expect(checked.contextLength == 256 && checked.seesImages)
    #expect(checked.oversize(of: prompt) == nil)
    let words = Prompt([.text(String(repeating: "red ", count: 250))])
    #expect(checked.length(of: words) >= 250)
    #expect((checked.oversize(of: words) == nil) == (checked.length(of: words) < 256))
    let more = Prompt([.text(String(repeating: "red ", count: 256))])
    #expect(checked.oversize(of: more) == .tokens(checked.length(of: more)))
    let far = Prompt([.text(String(repeating: "red ", count: 2_500))])
    #expect(checked.oversize(of: far) == .textBytes(10_000))
    // Turns that do not attend to each other still count together, because they share memory.
    let question = [SamplePart(.text(String(repeating: "red ", count: 150)), trained: true)]
    #expect(checked.oversize(of: TrainingSample([], branches: [question])) == nil)
    #expect(checked.oversize(of: TrainingSample([], branches: [question, question])) != nil)
  }

  @Test("must have the special tokens of its chat template")
  func specialTokens() throws {
    let cluster = try TinyCluster(instructions: 2)
    defer { cluster.remove() }
    let template = try #require(ChatTemplate.named("chatml"))
    #expect(throws: PromptEncoder.Mismatch.self) {
      try CheckedModel(cluster.folder + "/teacher", template)
    }
  }

  @Test("consists only of the files that are loaded")
  func paths() throws {
    let cluster = try TinyCluster(instructions: 2)
    defer { cluster.remove() }
    let folder = cluster.folder + "/student"
    try Data("x".utf8).write(to: URL(filePath: folder + "/pytorch_model.bin"))
    try Data("x".utf8).write(to: URL(filePath: folder + "/README.md"))
    let names = try ModelFiles(folder).paths.map { URL(filePath: $0).lastPathComponent }
    #expect(names.contains("model.safetensors") && names.contains("tokenizer.json"))
    #expect(!names.contains("pytorch_model.bin") && !names.contains("README.md"))
  }

  @Test("has its weights read once, with progress reports")
  func weights() throws {
    let cluster = try TinyCluster(instructions: 2)
    defer { cluster.remove() }
    let files = try ModelFiles(cluster.folder + "/student")
    let heard = Mutex((done: 0, all: 0))
    try files.checkWeights { done, all in heard.withLock { $0 = (max($0.done, done), all) } }
    #expect(heard.withLock { $0.done == $0.all && $0.all > 0 })
    let path = cluster.folder + "/student/model.safetensors"
    var bytes = try Data(contentsOf: URL(filePath: path))
    // The last number of the last tensor becomes NaN.
    bytes.replaceSubrange(bytes.count - 4..<bytes.count, with: [0, 0, 0xc0, 0x7f])
    try bytes.write(to: URL(filePath: path))
    #expect(throws: (any Error).self) {
      try ModelFiles(cluster.folder + "/student").checkWeights()
    }
  }
}
