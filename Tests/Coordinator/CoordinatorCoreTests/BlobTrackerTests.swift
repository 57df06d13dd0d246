import ComdCoordinatorCore
import ComdMessages
import Testing

@Suite("Choosing the sources of a blob")
struct BlobTrackerTests {
  private let blob = Digest(words: (1, 2, 3, 4))

  @Test("the coordinator sends a small blob twice; after that, its holders do in turn")
  func small() {
    var tracker = BlobTracker()
    #expect(tracker.want(blob, isSmall: true, by: "w1") == .coordinator)
    #expect(tracker.want(blob, isSmall: true, by: "w2") == .coordinator)
    #expect(tracker.want(blob, isSmall: true, by: "w3") == .workers(["w1"]))
    #expect(tracker.want(blob, isSmall: true, by: "w4") == .workers(["w2"]))
    for number in 1...4 { tracker.left("w\(number)") }
    #expect(tracker.want(blob, isSmall: true, by: "w5") == .coordinator)
  }

  @Test("a large blob comes from up to four workers that have or fetch it, evenly balanced")
  func large() {
    var tracker = BlobTracker()
    #expect(tracker.want(blob, isSmall: false, by: "w0") == .workers([]))
    tracker.announced([blob], by: "w1")
    tracker.announced([blob], by: "w1")
    for number in 2...7 { tracker.announced([blob], by: "w\(number)") }
    var named: [String: Int] = [:]
    for number in 100..<110 {
      guard case .workers(let names) = tracker.want(blob, isSmall: false, by: "w\(number)") else {
        Issue.record("members expected")
        return
      }
      #expect(names.count == blobSourcesMax && Set(names).count == names.count)
      for name in names { named[name, default: 0] += 1 }
    }
    #expect((0...7).allSatisfy { named["w\($0)", default: 0] >= 2 })
    #expect(named.values.max() ?? 0 <= 4)
  }

  @Test("never names the requester itself, or a worker known to lack the blob")
  func others() {
    var tracker = BlobTracker()
    tracker.announced([blob], by: "w1")
    tracker.announced([blob], by: "w2")
    #expect(tracker.want(blob, isSmall: false, by: "w1") == .workers(["w2"]))
    tracker.disproved(blob, of: "w2")
    #expect(tracker.want(blob, isSmall: false, by: "w1") == .workers([]))
  }

  @Test("tracks a bounded number of blobs, the most recently requested")
  func bounded() {
    var tracker = BlobTracker()
    for number in 0...UInt64(BlobTracker.blobsMax) {
      tracker.announced([Digest(words: (number, 0, 0, 0))], by: "w1")
    }
    func named(_ number: UInt64) -> BlobTracker.Way {
      tracker.want(Digest(words: (number, 0, 0, 0)), isSmall: false, by: "w2")
    }
    #expect(named(UInt64(BlobTracker.blobsMax)) == .workers(["w1"]))
    #expect(named(0) == .workers([]))
  }
}
