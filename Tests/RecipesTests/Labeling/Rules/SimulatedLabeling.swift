import ComdBasics
import Foundation
import Testing

@testable import ComdLabeling
@testable import ComdSharedRules
@testable import ComdTaskRules

/// An image of which both models' answers are known.
struct SimulatedImage {
  var content: ContentID
  /// Nil for an invalid reply.
  var student: String? = "common"
  /// Nil for a refusal.
  var teacher: String? = "common"
  var confidence: Float = 0.99
  /// The student's probability of any class that is not its answer.
  var otherProbability: Float = 1e-4

  var isError: Bool { teacher == nil || student != teacher }
}

/// A folder and a run of `comd label` in memory. Each call goes through `FolderCertification`, as
/// the command does, and its certificates are compared with the truth.
struct SimulatedLabeling {
  /// The result of a call that was not interrupted.
  struct Call {
    var certificates: [Certificate]
    /// Whether any of them claims more than is true.
    var isFalse: Bool
    /// For each file.
    var output: [FolderCertification.FinalAnswer]
  }

  /// What ends a call before its time.
  enum Stop {
    case never
    /// The process is killed once the teacher has answered this many more requests.
    case kill(afterRequests: Int)
    /// The process is killed while it saves the history, after this many earlier saves.
    case killWhileSaving(afterSaves: Int, isWritten: Bool)
    /// An endpoint's budget ends in the middle of a round, whose requests arrive in any order.
    case budget(requests: Int)
  }

  private struct Killed: Error {}

  var files: [SimulatedImage] = []
  var random: SeededRandom
  /// What the run's folder holds.
  var answers = KnownAnswers()
  var history = CertificationHistory()
  /// Whether a call knows only an estimate of what the limit leaves, like `Budget.outlook`.
  var hasEndpoint = false
  private(set) var calls: [Call] = []
  private(set) var requests = 0
  /// Encoding is slow, so only some seeds pass the history through its file format.
  private let encodesHistory: Bool
  private let task: ImageTask

  init(seed: Int) throws {
    random = SeededRandom(seed: UInt64(seed), "simulated labeling")
    encodesHistory = seed < 5
    task = ImageTask(prompt: "Which?", answer: .choice(try Choices(["common", "other", "rare"])))
  }

  // MARK: The folder

  /// Adds images about which both models answer `common`, unless the closure changes that.
  mutating func add(
    _ count: Int, _ change: (inout SimulatedImage, Int, inout SeededRandom) -> Void = { _, _, _ in }
  ) {
    for number in 0..<count {
      var image = SimulatedImage(content: random.next())
      change(&image, number, &random)
      files.append(image)
    }
  }

  /// Adds images of which the student gets slightly too many wrong, and is sure of them all.
  mutating func addJustBelow(_ agreement: Double, images: Int) {
    let errors = Certificate.errorsAllowed(agreement, of: images) + 1 + images / 100
    add(images) { image, number, _ in
      if number < errors { image.teacher = "other" }
    }
  }

  /// Adds images whose error probability is a uniform number to the power of `shape`, as the
  /// student knows. It does not know of the `hidden` fraction of further errors.
  mutating func addCalibrated(_ count: Int, shape: Double, hidden: Double = 0) {
    add(count) { image, _, random in
      let probability = pow(random.unit(), shape)
      image.confidence = Float(1 - probability)
      if random.unit() < probability || random.unit() < hidden { image.teacher = "other" }
    }
  }

  /// Deletes the images about which the teacher has contradicted the student, or has refused.
  mutating func deleteKnownErrors() {
    let replies = answers.teacher
    files.removeAll { $0.isError && replies[$0.content] != nil }
  }

  /// Begins another run on the folder, with the same student and the same seed.
  mutating func deleteRun() {
    answers = KnownAnswers()
    history = CertificationHistory()
  }

  // MARK: A call

  /// - Parameter limit: on the teacher's replies over all calls, as `--max-teacher-requests` is.
  /// - Returns: nil if the call is killed.
  @discardableResult
  mutating func label(
    _ agreement: Double = 0.95, recall: [String: Double] = [:], limit: Int? = nil,
    stop: Stop = .never
  ) async throws -> Call? {
    let targets = CertificateTargets(agreement: agreement, recall: recall)
    var certification = FolderCertification(
      predictions(for: targets), task: task, answers: answers, history: history, targets: targets,
      limits: SpendingLimits(maxRequests: limit), requestsLeft: limit.map(requestsLeft), seed: 0)
    let requestsBefore = requests
    var saved = history
    var saves = 0
    func save(_ history: CertificationHistory) throws {
      if case .killWhileSaving(saves, let isWritten) = stop {
        if isWritten { saved = history }
        throw Killed()
      }
      saved = history
      saves += 1
    }
    var isKilled = false
    do {
      if try await !certification.certifyWithoutRequests(save: save) {
        try await certification.certify(
          ask: { try replies(to: $0, stop: stop, since: requestsBefore) }, save: save)
      }
    } catch is Killed {
      isKilled = true
    }
    history = encodesHistory ? try CertificationHistory(decoding: saved.encoded()) : saved
    if isKilled { return nil }
    if let limit, requests > requestsBefore { #expect(answers.teacher.count <= limit) }
    let call = check(certification)
    calls.append(call)
    return call
  }

  private func requestsLeft(of limit: Int) -> Int {
    let left = limit - answers.teacher.count
    return hasEndpoint ? Int(0.97 * Double(left)) - 4 : left
  }

  private func predictions(for targets: CertificateTargets) -> PredictedFolder {
    var folder = PredictedFolder(recallClasses: targets.recallClasses)
    for file in files {
      folder.append(content: file.content, answer: file.student, confidence: file.confidence) {
        $0 == file.student ? file.confidence : file.otherProbability
      }
    }
    return folder
  }

  private mutating func replies(
    to questions: FolderCertification.Questions, stop: Stop, since requestsBefore: Int
  ) throws -> [TeacherReply?] {
    var replies = [TeacherReply?](repeating: nil, count: questions.images.count)
    for place in random.shuffled(Array(questions.images.indices)) {
      switch stop {
      case .kill(let count) where requests - requestsBefore >= count: throw Killed()
      case .budget(let count) where requests - requestsBefore >= count: return replies
      default: break
      }
      let file = files[questions.images[place]]
      let reply = file.teacher.map { TeacherReply.answer($0) } ?? .unanswered
      if answers.teacher.updateValue(reply, forKey: file.content) != nil {
        Issue.record("the teacher was asked twice about an image")
      }
      replies[place] = reply
      requests += 1
    }
    return replies
  }

  private func check(_ certification: FolderCertification) -> Call {
    let output = files.indices.map(certification.finalAnswer(about:))
    let isCounted = files.map { answers.labels[$0.content] == nil }
    let batches = certification.certifiers
      .map { certifier in certifier.members.map { $0.folderIndex }.filter { isCounted[$0] } }
      .filter { !$0.isEmpty }
    let certificates = certification.certificates
    #expect(certificates.map(\.images) == batches.map(\.count))
    #expect(batches.joined().count == isCounted.count { $0 }, "every image has one certificate")
    let isFalse = zip(certificates, batches).contains { certificate, images in
      let right = images.filter { files[$0].teacher != nil && output[$0].text == files[$0].teacher }
      if Double(right.count) < certificate.agreement * Double(images.count) - 1e-6 { return true }
      return certificate.recall.contains { name, recall in
        let found = right.count { files[$0].teacher == name }
        let all = images.count { files[$0].teacher == name }
        return Double(found) < recall * Double(all) - 1e-6
      }
    }
    return Call(certificates: certificates, isFalse: isFalse, output: output)
  }
}
