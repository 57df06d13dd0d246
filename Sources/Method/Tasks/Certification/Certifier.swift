import Foundation
import ModelTypes

/// Keeps the evidence about one batch of images, and states the `Certificate` that it supports.
///
/// The batch's images are either *seen* or in the *pool*. A seen image has the teacher's answer or
/// counts as an error. The errors in the pool are bounded by a random sample: see `CountBound`.
/// That bound has three premises, and this file keeps them:
///
/// 1. A draw is uniform over the whole pool, and independent of everything that has happened.
/// 2. Every draw counts, in its order, even if the call is interrupted or the image is deleted.
/// 3. No image enters the pool of a sample that has begun.
///
/// If a premise cannot be kept, a new sample begins. `Certifier+Planning.swift` decides which
/// images are asked about, which affects only the cost.
struct Certifier: Sendable {
  struct Member: Sendable {
    var id: ImageID
    /// Its index among the images of the folder.
    var index: Int
  }

  /// What the teacher has said about the seen images, without those that have a human label.
  struct Tally {
    /// The number of images that the certificate is about, in the pool or not.
    var images: Int
    var unanswered = 0
    /// The images of each class with a recall target.
    var classCounts: [String: Int] = [:]
  }

  /// The images of the batch that are in the folder now, in the order of their IDs.
  let members: [Member]
  let folder: PredictedFolder
  private let task: ImageTask
  let targets: CertificateTargets
  private let seed: UInt64
  /// Positions in `members`.
  private(set) var pool: [Int]
  private(set) var isSeen: [Bool]
  var sample: Sample
  /// For each claim, the pool with the most likely errors first; empty until it is needed.
  var rankings: [[Int]] = []

  /// Continues a batch's sample, or begins a new one if the earlier one cannot support the targets.
  ///
  /// - Parameters:
  ///   - batch: as the previous call has left it; nil for a new batch.
  ///   - members: the images of the batch that are still in the folder, sorted by ID.
  init(
    _ batch: CertificationHistory.Batch?, members: [Member], of folder: PredictedFolder,
    task: ImageTask, targets: CertificateTargets, seed: UInt64
  ) {
    self.members = members
    self.folder = folder
    self.task = task
    self.targets = targets
    self.seed = seed
    let seen = Set(batch?.seen.ids ?? [])
    let isSeen = members.map { seen.contains($0.id) }
    self.isSeen = isSeen
    pool = members.indices.filter { !isSeen[$0] }
    // Its share of the risk is set before its first draw.
    sample = Sample(
      images: pool.count, recallClasses: targets.recallClasses, risk: Certificate.risk(after: 0))
    guard var earlier = batch?.sample else { return }
    if earlier.openRound?.isDrawn == false {
      earlier.openRound?.images.removeAll { members.position(of: $0) == nil }
    }
    if canContinue(earlier) { sample = earlier }
  }

  private func canContinue(_ earlier: Sample) -> Bool {
    guard earlier.isPlausible, earlier.claims[0].count.unseen >= pool.count else { return false }
    // A class that is named after the draws may have been named because of them.
    let classes = Set(earlier.claims.compactMap(\.recallClass))
    guard classes.isSuperset(of: targets.recall.keys) else { return false }
    // A drawn image of an interrupted round may have been deleted because of its answer.
    let open = earlier.openRound?.images ?? []
    return Set(open).count == open.count
      && open.allSatisfy { id in members.position(of: id).map { !isSeen[$0] } == true }
  }

  /// What has to be stored for the next call.
  var batch: CertificationHistory.Batch {
    CertificationHistory.Batch(
      members: PackedIDs(members.map(\.id)), seen: PackedIDs(seenMembers.map(\.id)), sample: sample)
  }

  var seenMembers: [Member] { members.indices.filter { isSeen[$0] }.map { members[$0] } }

  func content(at position: Int) -> ContentID { folder.contents[members[position].index] }

  // MARK: Drawing

  /// Draws images from the pool, uniformly and without replacement.
  ///
  /// The generator's seed is a hash of the pool. A rerun with the same files therefore draws the
  /// same images, while any other pool gets an unrelated order. With a fixed order, a user who had
  /// deleted the errors that one run found would find the remaining, correct images at the head of
  /// the next run's sample.
  func draw(_ count: Int) -> [Int] {
    let poolHash = pool.reduce(seed) { hash, position in
      var random = SeededRandom(seed: hash ^ members[position].id)
      return random.next()
    }
    var random = SeededRandom(seed: poolHash, "certificate")
    var candidates = pool
    let count = min(count, candidates.count)
    for next in 0..<count {
      candidates.swapAt(next, next + random.below(candidates.count - next))
    }
    return Array(candidates[..<count])
  }

  // MARK: Taking in answers

  /// The images of the open round, in its order; empty if there is none.
  var openImages: [Member] {
    (sample.openRound?.images ?? []).compactMap(members.position(of:)).map { members[$0] }
  }

  /// Adds the known answers to the evidence.
  ///
  /// An open round is taken in up to its first image without a reply, because a sample is random
  /// only without gaps. Once no round is open, all other images with an answer leave the pool, and
  /// so do those that were deleted.
  mutating func takeIn(_ answers: KnownAnswers) {
    defer { pool.removeAll { [isSeen] in isSeen[$0] } }
    if let round = sample.openRound {
      let answered = round.images.compactMap(members.position(of:)).prefix { position in
        answers.teacher[content(at: position)] != nil
      }
      for position in answered {
        markSeen(position, answers, isDrawn: round.isDrawn)
      }
      sample.chosen += round.isDrawn ? 0 : UInt32(answered.count)
      sample.openRound?.images.removeFirst(answered.count)
      if answered.count < round.images.count { return }
      sample.openRound = nil
    }
    for position in pool where !isSeen[position] && answers.covers(content(at: position)) {
      markSeen(position, answers, isDrawn: false)
    }
    let deleted = sample.claims[0].count.unseen - pool.count { !isSeen[$0] }
    for index in sample.claims.indices {
      sample.claims[index].count.remove(images: deleted, knownHits: 0)
    }
  }

  private mutating func markSeen(_ position: Int, _ answers: KnownAnswers, isDrawn: Bool) {
    let member = members[position]
    let reply = answers.teacher[content(at: position)]
    let answer = folder.answer(about: member.index)
    isSeen[position] = true
    for (index, claim) in sample.claims.enumerated() {
      let outcome = outcome(of: answer, expected: reply?.text, recallClass: claim.recallClass)
      if isDrawn {
        let score = folder.errorScore(of: member.index, recallClass: claim.recallClass)
        sample.claims[index].count.addDraw(outcome, bet: claim.bet)
        sample.claims[index].drawnScores.append(score)
      } else {
        sample.claims[index].count.remove(images: 1, knownHits: outcome == .hit ? 1 : 0)
      }
    }
    guard isDrawn else { return }
    sample.drawn.append(member.id)
    if reply == .unanswered { sample.unansweredDraws.append(member.id) }
  }

  /// Whether the student's answer is an error of a claim. Without the teacher's answer, that is
  /// unknown: a refusal may be due to a passing fault, and the image may get an answer later.
  private func outcome(of answer: String?, expected: String?, recallClass: String?)
    -> CountBound.Outcome
  {
    guard let expected else { return .unknown }
    if let recallClass, expected != recallClass { return .noHit }
    guard let answer else { return .hit }
    return task.agree(expected, answer) ? .noHit : .hit
  }

  /// Begins a new sample if the teacher now answers images that it had refused. Those refusals
  /// would otherwise weigh on the sample for ever.
  mutating func forgetOutdatedRefusals(_ answers: KnownAnswers) {
    let hasChanged = sample.unansweredDraws.compactMap(members.position(of:)).contains { position in
      answers.teacher[content(at: position)]?.text != nil
    }
    guard hasChanged, !certificate(answers).isMet else { return }
    sample = Sample(images: pool.count, recallClasses: targets.recallClasses, risk: sample.risk)
    rankings = []
  }

  // MARK: The certificate

  func tally(_ answers: KnownAnswers) -> Tally {
    var tally = Tally(images: members.count)
    for position in members.indices {
      let content = content(at: position)
      if answers.labels[content] != nil {
        tally.images -= 1
      } else if isSeen[position] {
        guard let answer = answers.teacher[content]?.text else {
          tally.unanswered += 1
          continue
        }
        if targets.recall[answer] != nil { tally.classCounts[answer, default: 0] += 1 }
      }
    }
    return tally
  }

  /// The most errors that the pool has.
  func bound(of claim: Sample.Claim) -> Int {
    min(pool.count, claim.count.bound(risk: sample.riskPerClaim))
  }

  /// The errors that the pool may have at a claim's target; negative if the target is out of reach,
  /// and nil if the claim has no target in this call.
  func errorsAllowed(by claim: Sample.Claim, _ tally: Tally) -> Int? {
    guard let name = claim.recallClass else {
      return Certificate.errorsAllowed(targets.agreement, of: tally.images) - tally.unanswered
    }
    guard let target = targets.recall[name] else { return nil }
    let found = Double(tally.classCounts[name, default: 0])
    return Int(found * (1 - target) / target + 1e-6) - tally.unanswered
  }

  /// The draws without an answer, less those that the target allows for.
  var excessUnansweredDraws: Double {
    Double(sample.unansweredDraws.count) - (1 - targets.agreement) * Double(sample.drawn.count)
  }

  /// The size from which a sample can tell that the teacher refuses too many images.
  static let drawsToJudgeRefusals = 200

  /// Whether too many images get no answer: already, or by two standard deviations in the sample.
  func isHopeless(_ tally: Tally) -> Bool {
    let allowed = Certificate.errorsAllowed(targets.agreement, of: tally.images)
    if tally.unanswered > allowed { return true }
    let deviation = Double(sample.unansweredDraws.count).squareRoot()
    return sample.drawn.count >= Self.drawsToJudgeRefusals && excessUnansweredDraws > 2 * deviation
  }

  /// What the answers so far guarantee.
  func certificate(_ answers: KnownAnswers) -> Certificate {
    let tally = tally(answers)
    var certificate = Certificate(
      images: tally.images, agreement: 0, recall: [:], isMet: true, chosen: Int(sample.chosen),
      drawn: sample.drawn.count, unanswered: tally.unanswered, isHopeless: false)
    for claim in sample.claims {
      guard let allowed = errorsAllowed(by: claim, tally) else { continue }
      let poolErrors = bound(of: claim)
      let errors = Double(poolErrors + tally.unanswered)
      if poolErrors > allowed { certificate.isMet = false }
      if let name = claim.recallClass {
        let found = Double(tally.classCounts[name, default: 0])
        certificate.recall[name] = errors == 0 ? 1 : found / (found + errors)
      } else {
        certificate.agreement = max(0, 1 - errors / Double(max(1, tally.images)))
      }
    }
    certificate.isHopeless = !certificate.isMet && isHopeless(tally)
    return certificate
  }
}

extension [Certifier.Member] {
  /// Finds an image by binary search; nil if it is not among these, which are sorted by ID.
  func position(of id: ImageID) -> Int? {
    var low = 0
    var high = count
    while low < high {
      let middle = (low + high) / 2
      if self[middle].id < id {
        low = middle + 1
      } else {
        high = middle
      }
    }
    return low < count && self[low].id == id ? low : nil
  }
}
