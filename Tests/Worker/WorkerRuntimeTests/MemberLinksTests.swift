import ComdBlobStore
import ComdMessages
import ComdWire
import ComdWorkerCore
import Logging
import Testing

@testable import ComdWorkerRuntime

private func second(_ seconds: Double) -> Moment { .zero + .seconds(seconds) }

@Suite("Connections to other workers")
struct MemberLinksTests {
  private let log = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }

  private func links() throws -> MemberLinks {
    MemberLinks(
      BlobPeering(
        name: "w0", endpoint: "tcp://127.0.0.1:1", coordinator: { "" }, keys: try .generate(),
        guests: AllowList()),
      log: log)
  }

  private func source(_ name: String) throws -> BlobSource {
    BlobSource(
      name: name, endpoint: "tcp://127.0.0.1:1",
      publicKey: try CurveKeyPair.generate().publicKey)
  }

  @Test("are opened once, and reopened for a worker that has restarted")
  func once() throws {
    var links = try links()
    let (before, after) = (try source("w1"), try source("w1"))
    #expect(links.connect(to: before, at: .zero).new != nil)
    #expect(links.connect(to: before, at: .zero).new == nil)
    let (new, old) = links.connect(to: after, at: .zero)
    guard let new, let old else {
      Issue.record("one in the place of the other expected")
      return
    }
    #expect(new.source == after && old.source == before)
    // Events of the replaced connection are ignored.
    #expect(!links.note(old, isConnected: true) && !links.isConnected("w1"))
    #expect(links.note(new, isConnected: true) && links.isConnected("w1"))
    for link in links.takeAll() + [old] { link.client.beginClosing() }
  }

  @Test("are closed when idle, but not while a download may need them")
  func idle() throws {
    var links = try links()
    for name in ["w1", "w2"] { _ = links.connect(to: try source(name), at: .zero) }
    #expect(links.takeIdle(at: second(9), except: []).isEmpty)
    let closed = links.takeIdle(at: second(11), except: ["w1"])
    #expect(closed.map(\.source.name) == ["w2"] && !links.isEmpty)
    for link in closed + links.takeAll() { link.client.beginClosing() }
  }

  @Test("are not opened to an invalid address")
  func invalidMessage() throws {
    var links = try links()
    var source = try source("w1")
    source.endpoint = "nowhere"
    #expect(links.connect(to: source, at: .zero).new == nil && links.isEmpty)
  }
}

@Suite("A blob being downloaded")
struct BlobDownloadTests {
  private let blob = Digest(hashing: [1])

  @Test("is looked up again with exponential backoff while there is no reply")
  func unanswered() {
    var download = BlobDownload(sourcesRequestedAt: .zero)
    for times in 1...8 {
      download.timesSought = times
      let wait = 30.0 * Double(1 << min(times, 6))
      #expect(!download.isToBeSought(at: second(wait - 1)))
      #expect(download.isToBeSought(at: second(wait)))
    }
  }

  @Test("is looked up again every ten seconds while it has few sources")
  func few() {
    var download = BlobDownload(sourcesRequestedAt: .zero)
    download.course = BlobDownload.Course(
      blob: blob, chunks: ChunkList(only: blob, size: 1), partial: nil, worker: "w0", at: .zero)
    #expect(!download.isToBeSought(at: second(9)))
    #expect(download.isToBeSought(at: second(10)))
    for number in 1...4 { download.course?.schedule.add("w\(number)", at: .zero) }
    #expect(!download.isToBeSought(at: second(1000)))
  }
}
