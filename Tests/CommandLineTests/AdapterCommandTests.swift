import ClusterFixtures
import Comd
import ComdBlobStore
import ComdFormats
import ComdKernels
import ComdMessages
import ComdTransformer
import Foundation
import TestSupport
import Testing

@testable import ComdClients

@Suite("Commands with PEFT adapters and GGUF files", .timeLimit(.minutes(20)))
struct AdapterCommandTests {
  private let home: TemporaryFolder

  init() throws { home = try TemporaryFolder() }

  @discardableResult
  private func comd(_ words: String..., hub: ScriptedServer? = nil, succeeds: Bool = true)
    async throws -> String
  {
    let process = try ComdProcess(
      words, in: home.path,
      variables: [
        "XDG_CACHE_HOME": home.path, "HF_HOME": home.path, "HF_HUB_CACHE": "", "HF_HUB_OFFLINE": "",
        "HF_ENDPOINT": "http://127.0.0.1:\(hub?.port ?? 1)",
      ])
    let (said, end) = (await process.said().joined(separator: "\n"), await process.end())
    try #require((end.status == 0) == succeeds, "\(words): \(said)")
    return said
  }

  /// A Hub with the files of each folder as the model `owner/NAME`.
  private func hub(_ folders: [String: String]) throws -> ScriptedServer {
    let commit = String(repeating: "c", count: 40)
    var bodies: [String: [UInt8]] = [:]
    for (model, folder) in folders {
      let files = try FileManager.default.contentsOfDirectory(atPath: folder).map { name in
        let bytes = [UInt8](try Data(contentsOf: URL(filePath: folder + "/" + name)))
        bodies["/\(model)/resolve/\(commit)/\(name) "] = bytes
        let hash = Digest(hashing: bytes).hex
        return HubFile(path: name, size: bytes.count, oid: "", lfs: .init(oid: hash))
      }
      bodies["/\(model)/tree/"] = Array(try JSONEncoder().encode(files))
      bodies["/\(model)/revision/"] = Array(#"{"sha": "\#(commit)"}"#.utf8)
    }
    return try ScriptedServer { [bodies] _, head in
      bodies.first { head.contains($0.key) }.map { .data($0.value, headers: []) }
        ?? .json("{}", status: 404)
    }
  }

  /// A copy of a fixture, with a text of one of its files replaced.
  private func copy(_ name: String, as copy: String, _ file: String, _ old: String, _ new: String)
    throws -> String
  {
    try FileManager.default.copyItem(
      atPath: fixture("Transformer/" + name), toPath: home.path(copy))
    let text = try String(contentsOfFile: home.path("\(copy)/\(file)"), encoding: .utf8)
    try home.write("\(copy)/\(file)", text.replacing(old, with: new, maxReplacements: 1))
    return home.path(copy)
  }

  private func adapter(for base: String, as name: String) throws -> String {
    try copy("adapters/qwen3", as: name, AdapterConfig.fileName, #""qwen3""#, "\"\(base)\"")
  }

  private func weights(_ folder: String) throws -> [Float] {
    try Model.load(folder).parameters.array
  }

  @Test("load an adapter from the Hub or a folder, with the base model that it names")
  func resolved() async throws {
    let base = fixture("Transformer/qwen3")
    let hub = try hub(["base": base, "lora": adapter(for: "owner/base", as: "published")])
    defer { hub.close() }
    try await comd("model", "info", "owner/lora", hub: hub)
    #expect(!hub.requests.contains { $0.contains(".safetensors") })
    try await comd("model", "convert", "owner/lora", "--out", home.path("a"), hub: hub)
    try await comd("model", "convert", adapter(for: base, as: "local"), "--out", home.path("b"))
    #expect(try weights(home.path("a")) == weights(home.path("b")))
    #expect(try weights(home.path("a")) != weights(base))
    let said = try await comd("model", "info", adapter(for: "/gone", as: "lost"), succeeds: false)
    #expect(said.contains("PEFT adapter") && said.contains("'/gone'"))
  }

  @Test("name a quantized base model before any weights are downloaded")
  func quantized() async throws {
    let base = try copy(
      "qwen3", as: "packed", "config.json", "{",
      #"{"quantization_config": {"quant_method": "awq"},"#)
    let hub = try hub(["base": base, "lora": adapter(for: "owner/base", as: "published")])
    defer { hub.close() }
    let cluster = try TinyCluster()
    defer { cluster.remove() }
    try edit(cluster, "data: {", "  judge: { path: owner/lora }\ndata: {")
    let said = [
      try await comd(
        "generate", "--model", "owner/lora", "--prompt", "a", hub: hub, succeeds: false),
      try await comd(
        "run", "--config", cluster.config, "--dir", home.path("run"), hub: hub, succeeds: false),
    ]
    #expect(said.allSatisfy { $0.contains("quantized with \"awq\"") }, "\(said)")
    #expect(!hub.requests.contains { $0.contains(".safetensors") })
  }

  private func edit(_ cluster: TinyCluster, _ old: String, _ new: String) throws {
    try String(contentsOfFile: cluster.config, encoding: .utf8).replacing(old, with: new)
      .write(toFile: cluster.config, atomically: true, encoding: .utf8)
  }

  @Test("export a LoRA run as an adapter, which is the student of the next run")
  func exported() async throws {
    let cluster = try TinyCluster(finetune: "lora: { r: 2 },")
    defer { cluster.remove() }
    let (run, adapter) = (home.path("run"), home.path("adapter"))
    try await comd("run", "--config", cluster.config, "--dir", run, "--workers", "1")
    try await comd(
      "export", "--dir", run, "--model", cluster.folder + "/student", "--peft", "--out", adapter)
    let card = try String(contentsOfFile: adapter + "/README.md", encoding: .utf8)
    #expect(card.contains("## Training data") && card.contains("PeftModel.from_pretrained"))
    try await comd("model", "convert", adapter, "--out", home.path("merged"))
    #expect(try relativeDifference(weights(home.path("merged")), weights(run + "/student")) < 1e-4)
    // Workers must see the same weights in the adapter as in the merged model.
    var students: [Student] = []
    for (old, new) in [("student", adapter), (adapter, home.path("merged"))] {
      try edit(cluster, "path: \(old),", "path: \(new),")
      try await comd("run", "--config", cluster.config, "--dir", new + "-run", "--workers", "1")
      students.append(try Student(of: new + "-run"))
    }
    #expect(students[0] == students[1])
  }

  @Test("send a teacher's mmproj file to the workers")
  func mmproj() async throws {
    let cluster = try TinyCluster()
    defer { cluster.remove() }
    let out = home.path("gguf")
    try await comd("model", "convert", fixture("Transformer/smolvlm"), "--gguf", "--out", out)
    try edit(cluster, "data: {", "  augmentor: { path: teacher, chat_template: plain }\ndata: {")
    try edit(cluster, "data: {", "  judge: { path: teacher, chat_template: plain }\ndata: {")
    try edit(
      cluster, "teacher: { path: teacher, chat_template: plain,",
      "teacher: { path: \(out)/model.gguf,")
    try await comd("run", "--config", cluster.config, "--dir", home.path("run"), "--workers", "1")
  }
}
