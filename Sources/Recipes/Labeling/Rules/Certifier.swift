import ComdBasics
import ComdTaskRules
import Foundation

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
///
/// An image has four numbers. Its `Position` is its place in this batch, and its *folder index* is
/// its place in the `PredictedFolder`; both are valid only during one call. Its `ImageID` finds it
/// again in a later call. Its `ContentID` is shared with its copies, and is the key of its answers.
struct Certifier: Sendable {
  /// An index into `members`.
  typealias Position = Int

  struct Member: Sendable {
    var id: ImageID
    var folderIndex: Int
  }

  /// What the teacher has said about the seen images, without those that have a human label.
  struct Tally {
    /// The number of images that the certificate is about, in the pool or not.
    var images: Int
    var unanswered = 0
    /// The number of images in each class that has a recall target.
    var classCounts: [String: Int] = [:]
  }

  /// The images of the batch that are in the folder now, in the order of their IDs.
  let members: [Member]
  let folder: PredictedFolder
  private let task: ImageTask
  let targets: CertificateTargets
  private let seed: UInt64
  /// The unseen images.
  private(set) var pool: [Position]
  private(set) var isSeen: [Bool]
  var sample: Sample
  /// For each claim, the pool with the most likely errors first; empty until it is needed.
  var rankings: [[Position]] = []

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
    // `FolderCertification` sets the sample's share of the risk before its first draw.
    sample = Sample(
      images: pool.count, recallClasses: targets.recallClasses, risk: Certificate.risk(after: 0))
    guard var earlier = batch?.sample else { return }
    if let round = earlier.openRound, !round.isDrawn {
      // Chosen images are not evidence, so the round can do without those that were deleted.
      earlier.openRound?.images.removeAll { members.position(of: $0) == nil }
    }
    if canContinue(earlier) { sample = earlier }
  }

  private func canContinue(_ earlier: Sample) -> Bool {
    guard earlier.isPlausible, earlier.poolSize >= pool.count else { return false }
    // A class that is named after the draws may have been named because of them.
    let classes = Set(earlier.claims.compactMap(\.recallClass))
    guard classes.isSuperset(of: targets.recall.keys) else { return false }
    // A drawn image of an interrupted round may have been deleted because of its answer.
    let awaited = earlier.openRound?.images ?? []
    let hasDuplicates = Set(awaited).count < awaited.count
    return !hasDuplicates && awaited.allSatisfy(isInPool)
  }

  private func isInPool(_ id: ImageID) -> Bool {
    guard let position = members.position(of: id) else { return false }
    return !isSeen[position]
  }

  /// What has to be stored for the next call.
  var batch: CertificationHistory.Batch {
    CertificationHistory.Batch(
      members: PackedIDs(members.map(\.id)), seen: PackedIDs(seenMembers.map(\.id)), sample: sample)
  }

  var seenMembers: [Member] { members.indices.filter { isSeen[$0] }.map { members[$0] } }

  func content(at position: Position) -> ContentID {
    folder.contents[members[position].folderIndex]
  }

  /// Nil if the student's reply is invalid.
  func studentAnswer(at position: Position) -> String? {
    folder.answer(about: members[position].folderIndex)
  }

  // MARK: Beginning a round

  /// Sets the plan's bets, and only then draws its images: a bet must not depend on its draw.
  mutating func beginRound(_ plan: RoundPlan) {
    for (index, bet) in plan.bets { sample.claims[index].bet = bet }
    switch plan.images {
    case .chosen(let positions):
      sample.openRound = Sample.Round(isDrawn: false, images: positions.map { members[$0].id })
    case .drawn(let count):
      sample.openRound = Sample.Round(isDrawn: true, images: draw(count).map { members[$0].id })
    }
  }

  /// Draws images from the pool, uniformly and without replacement.
  ///
  /// The generator's seed is a hash of the pool. A rerun with the same files therefore draws the
  /// same images, while any other pool gets an unrelated order. With a fixed order, a user who had
  /// deleted the errors that one run found would find the remaining, correct images at the head of
  /// the next run's sample.
  private func draw(_ count: Int) -> [Position] {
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

  // MARK: Applying answers

  /// The images of the open round, in its order; empty if there is none.
  var openImages: [Member] {
    (sample.openRound?.images ?? []).compactMap(members.position(of:)).map { members[$0] }
  }

  /// Adds the known answers to the evidence.
  mutating func applyAnswers(_ answers: KnownAnswers) {
    applyOpenRound(answers)
    // A round was drawn from the pool as it was then, so nothing else may leave until it is closed.
    guard sample.openRound == nil else { return }
    markSeen(pool.filter { answers.covers(content(at: $0)) }, answers, isDrawn: false)
    removeDeletedImagesFromClaims()
  }

  /// Applies the round up to its first image without a reply, because a sample is random only
  /// without gaps. The round is closed if no image is left.
  private mutating func applyOpenRound(_ answers: KnownAnswers) {
    guard var round = sample.openRound else { return }
    let positions = round.images.compactMap(members.position(of:))
    let answered = positions.prefix { answers.teacher[content(at: $0)] != nil }
    markSeen(Array(answered), answers, isDrawn: round.isDrawn)
    if !round.isDrawn { sample.chosen += UInt32(answered.count) }
    round.images.removeFirst(answered.count)
    sample.openRound = round.images.isEmpty ? nil : round
  }

  private mutating func removeDeletedImagesFromClaims() {
    let deleted = sample.poolSize - pool.count
    for index in sample.claims.indices {
      sample.claims[index].count.remove(images: deleted, knownHits: 0)
    }
  }

  /// Takes images out of the pool, and adds them to the evidence in this order.
  private mutating func markSeen(_ positions: [Position], _ answers: KnownAnswers, isDrawn: Bool) {
    if positions.isEmpty { return }
    for position in positions {
      isSeen[position] = true
      addEvidence(about: position, answers, isDrawn: isDrawn)
    }
    pool.removeAll { [isSeen] in isSeen[$0] }
  }

  private mutating func addEvidence(
    about position: Position, _ answers: KnownAnswers, isDrawn: Bool
  ) {
    let member = members[position]
    let reply = answers.teacher[content(at: position)]
    let answer = studentAnswer(at: position)
    for (index, claim) in sample.claims.enumerated() {
      let outcome = outcome(of: answer, expected: reply?.text, recallClass: claim.recallClass)
      if isDrawn {
        let score = folder.errorScore(of: member.folderIndex, recallClass: claim.recallClass)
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

  /// The upper confidence bound on the number of a claim's errors in the pool.
  func bound(of claim: Sample.Claim) -> Int {
    min(pool.count, claim.count.bound(risk: sample.riskPerClaim))
  }

  /// How a claim stands with respect to its target.
  enum ClaimStatus {
    /// The claim is about a class that had a recall target only in an earlier call.
    case noTarget
    case met
    /// The claim is decided once its bound falls to this number of errors in the pool.
    case unmet(allowedErrors: Int)
    /// The images without an answer already count as more errors than the target can allow.
    case outOfReach
  }

  func status(of claim: Sample.Claim, _ tally: Tally) -> ClaimStatus {
    let poolErrors = bound(of: claim)
    let allowed: Int
    if let name = claim.recallClass {
      guard let recall = targets.recall[name] else { return .noTarget }
      let found = tally.classCounts[name, default: 0]
      allowed = Certificate.missesAllowed(recall, found: found)
      if tally.unanswered > allowed {
        // Each further image of the class allows more misses, but the pool has only so many.
        let predicted = pool.count { studentAnswer(at: $0) == name }
        let allowedAtBest = Certificate.missesAllowed(recall, found: found + predicted + poolErrors)
        if tally.unanswered > allowedAtBest { return .outOfReach }
        // The target needs images that the student has overlooked. The sample either finds them, or
        // shows that there are too few, which takes far fewer requests than ruling out every miss.
        let imagesNeeded = Int(Double(tally.unanswered) * recall / (1 - recall))
        return .unmet(allowedErrors: max(0, imagesNeeded - found - predicted - 1))
      }
    } else {
      allowed = Certificate.errorsAllowed(targets.agreement, of: tally.images)
      if tally.unanswered > allowed { return .outOfReach }
    }
    if poolErrors + tally.unanswered <= allowed { return .met }
    return .unmet(allowedErrors: max(0, allowed - tally.unanswered))
  }

  /// The draws without an answer, less those that the target allows for.
  var excessUnansweredDraws: Double {
    Double(sample.unansweredDraws.count) - (1 - targets.agreement) * Double(sample.drawn.count)
  }

  /// A sample with this many draws can tell that the teacher refuses too many images.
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
      switch status(of: claim, tally) {
      case .noTarget: continue
      case .met: break
      case .unmet: certificate.isMet = false
      case .outOfReach:
        certificate.isMet = false
        certificate.isHopeless = true
      }
      let errors = Double(bound(of: claim) + tally.unanswered)
      if let name = claim.recallClass {
        let found = Double(tally.classCounts[name, default: 0])
        certificate.recall[name] = errors == 0 ? 1 : found / (found + errors)
      } else {
        certificate.agreement = max(0, 1 - errors / Double(max(1, tally.images)))
      }
    }
    if !certificate.isMet, isHopeless(tally) { certificate.isHopeless = true }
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
