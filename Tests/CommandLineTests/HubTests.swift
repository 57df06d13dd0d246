import ComdBlobStore
import ComdChat
import ComdCoordinatorRuntime
import ComdFormats
import ComdMessages
import ComdPlatform
import ComdTransformer
import Foundation
import TestSupport
import Testing

@testable import ComdClients

/// A mock Hub on loopback with one model, `owner/tiny`: a small random SmolVLM.
final class TinyHub: Sendable {
  static let commit = String(repeating: "c", count: 40)
  static let source = fixture("Transformer/smolvlm")
  static let weights = "\(commit)/model.safetensors"

  let home: TemporaryFolder
  let server: ScriptedServer
  private let noticed = Mutex("")
  /// The client's warnings so far.
  var notices: String { noticed.withLock { $0 } }

  /// - Parameter fault: receives each request and the correct body, and may override the reply.
  init(_ fault: @escaping @Sendable (String, [UInt8]) -> ScriptedServer.Response? = { _, _ in nil })
    throws
  {
    home = try TemporaryFolder()
    var bodies = ["resolve/\(Self.commit)/generation_config.json": Array("{}".utf8)]
    // Its hash is from `git hash-object`.
    var listed = [
      HubFile(
        path: "generation_config.json", size: 2, oid: "9e26dfeeb6e641a33dae4961196235bdb965b21b")
    ]
    for name in try FileManager.default.contentsOfDirectory(atPath: Self.source) {
      let bytes = [UInt8](try Data(contentsOf: URL(filePath: Self.source + "/" + name)))
      bodies["resolve/\(Self.commit)/\(name)"] = bytes
      listed.append(
        HubFile(path: name, size: bytes.count, oid: "", lfs: .init(oid: Digest(hashing: bytes).hex))
      )
    }
    bodies["tiny/tree/\(Self.commit)"] = Array(try JSONEncoder().encode(listed))
    bodies["tiny/revision/main"] = Array(#"{"sha": "\#(Self.commit)"}"#.utf8)
    bodies["tiny/revision/\(Self.commit)"] = bodies["tiny/revision/main"]
    bodies["models/owner/tiny "] = Array("{}".utf8)
    bodies["?author=owner"] = Array(#"[{"id": "owner/tiny"}]"#.utf8)
    server = try ScriptedServer { [bodies] _, head in
      guard let body = bodies.first(where: { head.contains($0.key) })?.value else {
        return .json("{}", status: 404)
      }
      let offset = head.firstMatch(of: /bytes=(\d+)-/).flatMap { Int($0.1) } ?? 0
      return fault(head, body)
        ?? .part(.max, of: Array(body[offset...]), status: offset > 0 ? 206 : 200)
    }
  }

  deinit { server.close() }

  var variables: [String: String] {
    [
      "HF_HOME": home.path, "HF_HUB_CACHE": "", "HF_HUB_OFFLINE": "", "HF_TOKEN": "secret",
      "HF_ENDPOINT": "http://127.0.0.1:\(server.port)/",
    ]
  }

  @discardableResult func fetch(
    _ name: String = "owner/tiny", onWait: (String) -> Void = { _ in },
    onBytes: @escaping (Int) -> Void = { _ in }
  ) throws -> String {
    let hub = ModelHub(environment: variables, pause: .zero) { notice in
      self.noticed.withLock { $0 += notice + "\n" }
    }
    let snapshot = try hub.snapshot(of: #require(HubName(name, exists: { _ in false })))
    try snapshot.fetch(onWait: onWait, onBytes: onBytes)
    return snapshot.folder
  }

  func failure(_ name: String = "owner/tiny") -> HubError.Reason? {
    #expect(throws: HubError.self) { try fetch(name) }?.reason
  }
}

@Suite("A model given by its Hugging Face Hub id", .timeLimit(.minutes(20)))
struct HubTests {
  @Test("is distinguished from a path")
  func names() {
    #expect(HubName("a/b.c@refs/pr/1") { _ in false }?.revision == "refs/pr/1")
    for path in [
      "", "a", "/a/b", "./a", "../a", "a/b/", "a/b@", "a/b@../c", "a/b.gguf", "models/a", "here/a",
    ] {
      #expect(HubName(path) { $0 == "here" } == nil, "\(path)")
    }
  }

  @Test("has only the required files downloaded to huggingface_hub's cache, then works offline")
  func cached() throws {
    let hub = try TinyHub()
    let root = hub.home.path("hub/models--owner--tiny")
    #expect(try hub.fetch() == "\(root)/snapshots/\(TinyHub.commit)")
    #expect(try String(contentsOfFile: root + "/refs/main", encoding: .utf8) == TinyHub.commit)
    let asked = hub.server.requests
    #expect(asked.allSatisfy { $0.contains("bearer secret") && !$0.contains("golden") })
    #expect(try ModelFiles(hub.fetch()).seesImages && hub.server.requests == asked)
    // As if another program had fetched it.
    try FileManager.default.removeItem(atPath: root + "/.comd")
    hub.server.close()
    #expect(try ModelFiles(hub.fetch()).seesImages)
  }

  @Test("is awaited, with a message, while another process downloads it")
  func locked() throws {
    let hub = try TinyHub()
    let locks = hub.home.path("hub/.locks/models--owner--tiny")
    try makeFolder(locks)
    let hash = try Digest(ofFile: TinyHub.source + "/model.safetensors").hex
    let lock = open("\(locks)/\(hash).lock", O_RDWR | O_CREAT | O_CLOEXEC, 0o600)
    defer { close(lock) }
    try #require(flock(lock, LOCK_EX) == 0)
    var awaited: [String] = []
    var wasLockFree: Bool?
    try hub.fetch(
      onWait: { file in
        awaited.append(file)
        flock(lock, LOCK_UN)
      },
      onBytes: { _ in
        if !awaited.isEmpty, wasLockFree == nil {
          wasLockFree = flock(lock, LOCK_EX | LOCK_NB) == 0
        }
      })
    #expect(wasLockFree == false)
    #expect(awaited == ["model.safetensors of owner/tiny"])
  }

  @Test("resumes after a dropped connection", arguments: [true, false])
  func resumed(knowsRanges: Bool) throws {
    let hub = try TinyHub { head, body in
      guard head.contains(TinyHub.weights) else { return nil }
      guard head.contains("bytes=5000-") else { return .part(5_000, of: body, status: 200) }
      return knowsRanges ? nil : .data(body, headers: [])
    }
    try ModelFiles(hub.fetch()).checkWeights()
    #expect(hub.server.requests.count { $0.contains(TinyHub.weights) } == 2)
  }

  @Test(
    "is rejected if its content is wrong or never ends",
    arguments: ["model.safetensors", "generation_config.json"], [true, false])
  func damaged(file: String, ends: Bool) throws {
    let hub = try TinyHub { head, body in
      !head.contains(file) ? nil : ends ? .data(body.reversed(), headers: []) : .endless
    }
    #expect(hub.failure() == .damaged(file: file))
  }

  @Test("reports whether it is missing, misspelled, gated or lacks the revision")
  func reasons() throws {
    let hub = try TinyHub { head, _ in head.contains("resolve") ? .json("{}", status: 403) : nil }
    #expect(hub.failure("owner/something") == .missing)
    #expect(hub.failure("owner/tini") == .misspelt("owner/tiny"))
    #expect(hub.failure("owner/tiny@v2") == .noRevision)
    #expect(hub.failure() == .gated(hasToken: true))
  }

  @Test("is not written to a path that the Hub chooses", arguments: [TinyHub.commit, "9e26dfeeb6"])
  func hostile(replaced: String) throws {
    let hub = try TinyHub { _, body in
      .json(String(decoding: body, as: UTF8.self).replacing(replaced, with: "../../../x"))
    }
    #expect(hub.failure() == .notUnderstood)
  }

  @Test("is fetched from another server without the token")
  func redirected() throws {
    let other = try TinyHub()
    let address = "http://localhost:\(other.server.port)/resolve/\(TinyHub.weights)"
    try TinyHub { head, _ in
      head.contains(TinyHub.weights)
        ? .json("{}", status: 302, headers: ["Location: \(address)"]) : nil
    }.fetch()
    #expect(other.server.requests.map { $0.contains("secret") } == [false])
  }

  @Test("is announced, fetched after a kill, and fine-tuned with its own chat template")
  func firstCommand() async throws {
    let victim = Mutex<Int32?>(nil)
    let hub = try TinyHub { head, body in
      guard head.contains(TinyHub.weights) else { return nil }
      guard head.contains("bytes=5000-") else { return .part(5_000, of: body, status: 200) }
      return victim.withLock { $0.take() }.map { process in
        kill(process, SIGKILL)
        return .cut
      }
    }
    let teacher = try ScriptedServer { number, body in
      .json(
        body.hasPrefix("get /v1/models")
          ? #"{"data": [{"id": "big"}]}"#
          : completion(body.contains("score") ? "9 2" : "Is q\(number) near r\(number)?"))
    }
    defer { teacher.close() }
    let run = hub.home.path("run")
    func start() throws -> ComdProcess {
      try ComdProcess(
        [
          "run", "--student", "owner/tiny", "--teacher", teacher.url, "--images", TinyHub.source,
          "--dir", run,
        ], in: hub.home.path, variables: hub.variables)
    }
    let first = try victim.withLock { victim in
      let process = try start()
      victim = process.pid
      return process
    }
    let announced = await first.said().joined()
    #expect(await first.end().status == -SIGKILL)
    #expect(announced.contains(" GB ") && announced.contains(" GiB "), "\(announced)")
    #expect(!announced.contains("this run is long"))
    let second = try start()
    let said = await second.said()
    #expect(await second.end().status == 0, "\(said)")
    #expect(
      hub.server.requests.count { $0.contains(TinyHub.weights) && !$0.contains("range") } == 1)
    let template = try #require(ModelFiles(run + "/student").tokenizer?.chatTemplate)
    #expect(
      !template.contains("You are a helpful") && template.contains("m.role | capitalize"))
    // Another program has downloaded a later commit, and both servers are down.
    let reference = hub.home.path("hub/models--owner--tiny/refs/main")
    try String(repeating: "d", count: 40).write(
      toFile: reference, atomically: true, encoding: .utf8)
    hub.server.close()
    teacher.close()
    let third = try start()
    let saidAgain = await third.said()
    #expect(await third.end().status == 0, "\(saidAgain)")
  }

  @Test("is downloaded by a run that is starting, and not stopped")
  func statusWhileDownloading() async throws {
    let folder = try TemporaryFolder()
    let run = folder.path("run")
    let states = Mutex<Set<OfflineState?>>([])
    let hub = try TinyHub { head, _ in
      guard head.contains(TinyHub.weights) else { return nil }
      states.withLock { _ = $0.insert(offlineState(of: run)) }
      return .json("{}", status: 404)
    }
    let command = [
      "run", "--student", "owner/tiny", "--teacher", TinyHub.source, "--images", TinyHub.source,
      "--dir", run,
    ]
    let process = try ComdProcess(command, in: folder.path, variables: hub.variables)
    let said = await process.said()
    #expect(await process.end().status != 0)
    #expect(states.withLock { $0 } == [.starting], "\(said)")
    #expect(offlineState(of: run) != .starting)
  }

  @Test("includes the files that only external engines read, if one is to run it")
  func whole() throws {
    let (hub, name) = (try TinyHub(), try #require(HubName("owner/tiny", exists: { _ in false })))
    let paths = try [false, true].map { isWhole in
      try ModelHub(environment: hub.variables).snapshot(of: name, isWhole: isWhole).files.map(
        \.path)
    }
    #expect(paths.map { $0.contains("dialogues.json") } == [false, true])
    #expect(!paths[1].contains("golden.safetensors"))
  }

  private static func real(_ home: String) -> HubSnapshot? {
    let hub = ModelHub(
      environment: ProcessInfo.processInfo.environment.merging(["HF_HUB_CACHE": home]) { $1 },
      pause: .zero)
    return try? HubName("facebook/dinov2-small") { _ in false }.map { try hub.snapshot(of: $0) }
  }

  @Test(
    "is downloaded from the real Hub",
    .enabled(if: real("/nonexistent") != nil, "the hub cannot be reached"))
  func realHub() throws {
    try withTemporaryFolder { home in
      let snapshot = try #require(Self.real(home))
      try snapshot.fetch(weights: false, onWait: { _ in })
      #expect(
        snapshot.missing.map(\.path) == ["model.safetensors"] && snapshot.missingBytes > 80_000_000)
    }
  }
}
