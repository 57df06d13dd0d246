import ComdBlobStore
import ComdMessages
import ComdSharedSteps
import ComdStore
import ComdTaskRules
import Foundation

/// A fallback's audit that is kept in its ledger, so that many small calls are audited like one.
///
/// A ledger has one audit for each student and agreement. It starts over with another teacher.
struct StoredAudit {
  private struct Saved: Codable {
    var teacher: Digest?
    /// The images of all calls so far.
    var images: Int
    var state: FallbackAudit.State
  }

  /// Several times the size of the largest state, which has two measurements of 23,025 images.
  private static let bytesMax = 4 << 20

  var audit: FallbackAudit
  /// The images of earlier calls. The random sample continues after them.
  private(set) var earlierImages = 0
  /// Those and the images of this call.
  private(set) var images = 0

  private let initial: FallbackAudit
  private let ledger: Ledger
  private let key: String
  private let reporter: Reporter
  /// The teacher whose answers the audit has; nil until one has been reached.
  private var teacher: Digest?
  private var savedAt: ContinuousClock.Instant?
  private var hasFailedToSave = false

  /// Continues the ledger's audit, or else starts with `initial`.
  ///
  /// - Parameter card: identifies the student, wherever its folder is.
  init(
    _ initial: FallbackAudit, of card: TaskCard, agreement: Double, in ledger: Ledger,
    _ reporter: Reporter
  ) throws {
    self.initial = initial
    self.ledger = ledger
    self.reporter = reporter
    audit = initial
    key = "audit_\(Digest(hashing: try RunReport.encoder().encode(card)).hex)_\(agreement)"
    guard let text = try ledger.fact(key) else { return }
    guard text.utf8.count <= Self.bytesMax,
      let saved = try? JSONDecoder().decode(Saved.self, from: Data(text.utf8)),
      (0...1 << 48).contains(saved.images), let resumed = initial.resuming(saved.state)
    else {
      reporter.warning("the audit in \(ledger.path) is corrupt, so it starts over")
      return
    }
    audit = resumed
    teacher = saved.teacher
    earlierImages = saved.images
    images = saved.images
  }

  /// Forgets the evidence if it is about another teacher. Call it before this one is asked.
  mutating func use(teacher digest: Digest) {
    if let teacher, teacher != digest {
      reporter.warning("the audit in \(ledger.path) is about another teacher, so it starts over")
      audit = initial
      earlierImages = 0
      images = 0
    }
    teacher = digest
  }

  /// Counts an image, and says why the teacher gets it; nil if the student's answer stands.
  ///
  /// - Parameter position: among the images of this call, from 0.
  mutating func reason(forAskingAt position: Int, confidence: Double) -> FallbackAudit.Reason? {
    images = max(images, earlierImages + position + 1)
    return audit.reason(forAskingAt: earlierImages + position, confidence: confidence)
  }

  /// Saves at most once a second, because a student may answer thousands of images in that time.
  mutating func saveNowAndThen() {
    if let savedAt, .now - savedAt < .seconds(1) { return }
    save()
  }

  /// A failure is logged once, and does not end the predictions.
  mutating func save() {
    savedAt = .now
    do {
      let saved = Saved(teacher: teacher, images: images, state: audit.state)
      try ledger.setFact(key, String(decoding: JSONEncoder().encode(saved), as: UTF8.self))
    } catch {
      if !hasFailedToSave { reporter.warning("the audit cannot be saved: \(error)") }
      hasFailedToSave = true
    }
  }
}
