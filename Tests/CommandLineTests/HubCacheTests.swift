import ComdBlobStore
import ComdMessages
import ComdPlatform
import Foundation
import TestSupport
import Testing

@testable import ComdClients

private func snapshot(_ hub: TinyHub, _ file: String) -> String {
  hub.home.path("hub/models--owner--tiny/snapshots/\(TinyHub.commit)/\(file)")
}

/// Makes the cache look as if another program had filled it.
private func forget(_ hub: TinyHub) throws {
  try FileManager.default.removeItem(atPath: hub.home.path("hub/models--owner--tiny/.comd"))
}

@Suite("The Hub's cache", .timeLimit(.minutes(20)))
struct HubCacheTests {
  @Test("gets the user's umask during a run, whose own folder is private")
  func shared() async throws {
    let hub = try TinyHub()
    // The run downloads its models, then fails on its empty file of instructions.
    try hub.home.write("empty.json", "")
    let config = try hub.home.write(
      "cluster.yaml",
      """
      coordinator: { control: "tcp://127.0.0.1:0", bulk: "tcp://127.0.0.1:0", dashboard: none }
      models: { teacher: { path: owner/tiny }, student: { path: owner/tiny } }
      data: { instructions: empty.json, images: . }
      """)
    let process = try ComdProcess(
      ["run", "--config", config, "--dir", hub.home.path("run"), "--workers", "1"],
      in: hub.home.path, setUp: "umask 002", variables: hub.variables)
    let said = await process.said()
    func mode(_ path: String) -> mode_t {
      var status = stat()
      return stat(path, &status) == 0 ? status.st_mode & 0o777 : 0
    }
    #expect(mode(snapshot(hub, "model.safetensors")) == 0o664, "\(said)")
    for name in try FileManager.default.subpathsOfDirectory(atPath: hub.home.path("hub")) {
      #expect([0o664, 0o775].contains(mode(hub.home.path("hub/" + name))), "\(name)")
    }
    #expect(mode(hub.home.path("run/run.sqlite")) == 0o600)
    #expect(mode(hub.home.path("run/lock")) == 0o600)
  }

  @Test(
    "keeps a commit's files when a mirror lists others for it",
    arguments: [true, false], [2, 3])
  func rewritten(isRecorded: Bool, size: Int) throws {
    let isLying = Mutex(false)
    let other = Array("{ }".utf8.prefix(size))
    let hub = try TinyHub { head, body in
      guard isLying.withLock({ $0 }) else { return nil }
      if head.contains("generation_config") { return .data(other, headers: []) }
      guard var files = try? JSONDecoder().decode([HubFile].self, from: Data(body)) else {
        return nil
      }
      (files[0].size, files[0].lfs) = (size, .init(oid: Digest(hashing: other).hex))
      return .data(Array((try? JSONEncoder().encode(files)) ?? Data()), headers: [])
    }
    try hub.fetch("owner/tiny@\(TinyHub.commit)")
    if !isRecorded { try forget(hub) }
    isLying.withLock { $0 = true }
    try hub.fetch()
    let kept = FileManager.default.contents(atPath: snapshot(hub, "generation_config.json"))
    #expect(kept == Data("{}".utf8))
    #expect(hub.notices.contains("disagrees") == !isRecorded)
  }

  @Test(
    "continues only a download that no process is writing to",
    arguments: [("", true), (".2147483647@HERE+1", true), (".7@elsewhere+1", false)])
  func partial(suffix: String, isAbandoned: Bool) throws {
    let hub = try TinyHub()
    let weights = try Data(contentsOf: URL(filePath: TinyHub.source + "/model.safetensors"))
    let name =
      Digest(hashing: weights).hex + ".incomplete"
      + suffix.replacing("HERE", with: ProcessName.current.host)
    let blobs = hub.home.path("hub/models--owner--tiny/blobs")
    try FileManager.default.createDirectory(atPath: blobs, withIntermediateDirectories: true)
    try weights.prefix(5_000).write(to: URL(filePath: blobs + "/" + name))
    // A file that has just been claimed may have been written long ago.
    try FileManager.default.setAttributes(
      [.modificationDate: Date(timeIntervalSince1970: 0)], ofItemAtPath: blobs + "/" + name)
    #expect(FileManager.default.contents(atPath: try hub.fetch() + "/model.safetensors") == weights)
    #expect(hub.server.requests.contains { $0.contains("bytes=5000-") } == isAbandoned)
    let left = FileManager.default.contents(atPath: blobs + "/" + name)
    #expect(left == (isAbandoned ? nil : weights.prefix(5_000)))
  }

  @Test("keeps a file that the user has edited, and repairs truncated weights")
  func edited() throws {
    let hub = try TinyHub()
    try hub.fetch()
    let config = snapshot(hub, "generation_config.json")
    let weights = snapshot(hub, "model.safetensors")
    try Data("{ }".utf8).write(to: URL(filePath: config))
    try #require(truncate(weights, 100) == 0)
    try hub.fetch()
    #expect(FileManager.default.contents(atPath: config) == Data("{ }".utf8))
    #expect(hub.notices.contains("generation_config.json has changed"))
    #expect(
      FileManager.default.contents(atPath: weights)
        == FileManager.default.contents(atPath: TinyHub.source + "/model.safetensors"))
  }

  @Test("is used at once while the Hub fails, but only if it is complete")
  func fallback() throws {
    let isDown = Mutex(false)
    let hub = try TinyHub { _, _ in isDown.withLock { $0 } ? .json("", status: 503) : nil }
    try hub.fetch()
    try forget(hub)
    isDown.withLock { $0 = true }
    let before = hub.server.requests.count
    try hub.fetch()
    #expect(hub.server.requests.count == before + 1 && hub.notices.contains("cached copy"))
    try FileManager.default.moveItem(
      atPath: snapshot(hub, "model.safetensors"),
      toPath: snapshot(hub, "model-00001-of-00002.safetensors"))
    #expect(hub.failure() == .unreachable("status 503"))
  }

  @Test("is found through the variables of huggingface_hub, with ~ and $NAME")
  func place() {
    for (name, value, cache) in [
      ("HF_HOME", "~", "/h/hub"), ("HF_HUB_CACHE", "${HOME}/$NONE", "/h/$NONE"),
      ("XDG_CACHE_HOME", "", "/h/.cache/huggingface/hub"),
    ] {
      #expect(ModelHub(environment: ["HOME": "/h", name: value]).cache == cache)
    }
  }
}

@Suite("The Hub's client", .timeLimit(.minutes(20)))
struct HubClientTests {
  @Test(
    "retries a transient failure five times",
    arguments: ["/revision/", "/tree/", TinyHub.weights], [408, 429, 502, 0])
  func retried(route: String, status: Int) throws {
    let left = Mutex(6 + 5)
    let hub = try TinyHub { head, _ in
      guard head.contains(route) else { return nil }
      let fails = left.withLock { left in
        left -= 1
        return left >= 0
      }
      return !fails ? nil : status == 0 ? .raw("?") : .json("{}", status: status)
    }
    #expect(hub.failure() != nil)
    try hub.fetch()
  }

  @Test(
    "waits as long as the Hub asks, within a limit",
    arguments: [
      ("Retry-After: 30", 31), (#"RateLimit: "api";r=0;t=55"#, 56), ("Retry-After: soon", 1),
      ("Retry-After: \(Int.max)", 601), ("Retry-After: -5", 1),
    ], ["/revision/", TinyHub.weights])
  func rateLimit(asked: (String, Int), route: String) throws {
    let header = Mutex<String?>(asked.0)
    let hub = try TinyHub { head, _ in
      guard head.contains(route), let line = header.withLock({ $0.take() }) else { return nil }
      return .json("{}", status: 429, headers: [line])
    }
    try hub.fetch()
    #expect(hub.notices.contains("status 429; retrying in \(asked.1) s"))
  }

  @Test("downloads a public model without a token that is rejected, and names the token's source")
  func expired() throws {
    let hub = try TinyHub { head, _ in head.contains("bearer") ? .json("{}", status: 401) : nil }
    try hub.fetch()
    #expect(hub.server.requests.count { $0.contains("bearer") } == 1)
    #expect(hub.notices.contains("HF_TOKEN"))
    let closed = try TinyHub { _, _ in .json("{}", status: 401) }
    #expect(closed.failure() == .tokenRejected(source: "HF_TOKEN"))
  }

  @Test("gets the file list from a mirror that has no /tree")
  func siblings() throws {
    let siblings = try ["config.json", "model.safetensors"].map { name in
      let bytes = try Data(contentsOf: URL(filePath: TinyHub.source + "/" + name))
      return """
        {"rfilename": "\(name)", "size": \(bytes.count), "blobId": "",
         "lfs": {"sha256": "\(Digest(hashing: Array(bytes)).hex)"}}
        """
    }.joined(separator: ",")
    let hub = try TinyHub { head, _ in
      if head.contains("/tree/") { return .json("{}", status: 404) }
      return head.contains("blobs=true") ? .json(#"{"siblings": [\#(siblings)]}"#) : nil
    }
    #expect(try FileManager.default.contentsOfDirectory(atPath: hub.fetch()).count == 2)
  }

  @Test("accepts no other commit than the one that was asked for")
  func otherCommit() throws {
    let hub = try TinyHub { head, _ in
      head.contains("/revision/")
        ? .json(#"{"sha": "\#(String(repeating: "d", count: 40))"}"#) : nil
    }
    #expect(hub.failure("owner/tiny@\(TinyHub.commit)") == .notUnderstood)
  }
}
