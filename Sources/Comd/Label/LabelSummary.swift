public import ComdLabeling
import ComdPlatform
import ComdSharedSteps
import ComdTaskRules
import Foundation

/// What labeling has written, what is guaranteed about it, and what it has cost.
public struct LabelSummary: Codable, Sendable {
  /// The counts for one answer.
  public struct Class: Codable, Sendable {
    /// The images with this answer.
    public var images = 0
    /// Those of them whose answer is the student's.
    public var fromStudent = 0
    /// The images of the random sample for which the student gave this answer.
    public var checked = 0
    /// Those of them for which the teacher gave it, too.
    public var agreed = 0
  }

  /// Of the earlier ones, the text has only those that miss their targets.
  private static let latestCertificates = 10
  /// The report's table has the most frequent classes.
  private static let classRowsMax = 40

  /// One for the images of the first call, and one for those that each later call found new.
  public var certificates: [Certificate]
  /// The number of images by who has answered them: `student`, `teacher` or `human`.
  public var sources: [String: Int] = [:]
  /// The number of images by each mark of their line: `truncated`, `unanswered`, `rejected` or
  /// `corrected`.
  public var marks: [String: Int] = [:]
  /// The files that have no line.
  public var skipped: SkippedFiles
  /// By choice, or by `field: value`.
  public var classes: [String: Class] = [:]
  /// The requests of all calls, with checks and retries; nil for a local teacher.
  public var requests: Int?
  /// The cost of those requests; nil if the teacher has no price.
  public var cost: Double?
  /// The estimated cost of sending every image to the teacher.
  public var costOfAll: Double?
  /// The student's folder, for `Student.load`.
  public var student: String
  /// True if a person was the teacher, so that each `agreement` is an accuracy; otherwise nil.
  public var hasHumanTeacher: Bool?

  /// The number of images in the output.
  public var images: Int { sources.values.reduce(0, +) }

  /// Whether every certificate reaches its targets.
  public var isCertified: Bool { certificates.allSatisfy(\.isMet) }

  private var runFolder: String { (student as NSString).deletingLastPathComponent }

  /// Sentences about the lines that are marked, and the files that have none.
  private var caveats: [String] {
    var sentences: [String] = []
    if let count = marks[AnswerLine.Mark.truncated.rawValue] {
      sentences.append(
        "\(grouped(count)) answers end at the token limit, and are marked `truncated`: see "
          + "--max-new-tokens.")
    }
    if let count = marks[AnswerLine.Mark.unanswered.rawValue] {
      let cause =
        hasHumanTeacher == true ? "You could not tell on" : "The teacher gave no valid answer about"
      sentences.append(
        "\(cause) \(grouped(count)) images. They have the student's answer, and are marked "
          + "`unanswered`.")
    }
    if let count = marks[AnswerLine.Mark.rejected.rawValue] {
      sentences.append(
        "The review found \(grouped(count)) answers wrong without correcting them. They are marked "
          + "`rejected`.")
    }
    if let correctionSentence { sentences.append(correctionSentence) }
    if let first = skipped.problems.first {
      let introduction =
        skipped.images == 1
        ? "One unreadable image was skipped:"
        : "\(grouped(skipped.images)) unreadable images were skipped. The first is"
      sentences.append("\(introduction) \(first).")
    }
    return sentences
  }

  private var correctionSentence: String? {
    let corrected = marks[AnswerLine.Mark.corrected.rawValue] ?? 0
    let answered = sources[AnswerLine.Source.teacher.rawValue] ?? 0
    guard let corrections = Corrections(count: corrected, of: answered) else { return nil }
    return corrections.sentence + " They are marked `corrected`, and the student is trained on "
      + "such answers, too. To label with the teacher's own, rerun with --no-calibration, another "
      + "--dir, and `--results-from \(shellWord(runFolder))`."
  }

  /// The outcome with which the run's report begins.
  var reportLead: ReportLead {
    ReportLead(
      headline: isCertified
        ? "The folder is labeled, and the labels reach the target."
        : "The folder is labeled, but the target is not certified.",
      findings: findings(out: "The output"),
      chartTitle: "Images by answer, the most frequent first",
      bars: classesByFrequency.prefix(Overview.rowsMax).map { name, counts in
        ReportLead.Bar(name: name, count: UInt32(clamping: counts.images))
      },
      table: classes.isEmpty ? nil : classTable)
  }

  /// - Parameter out: the name of the output.
  func findings(out: String) -> [String] {
    ["\(out) has answers for \(grouped(images)) images: \(sourcesText)."] + certificateSentences
      + [costSentence].compactMap(\.self) + caveats
  }

  /// What `comd label` prints last: its verdict, on one screen.
  ///
  /// - Parameter teacher: is named in the command for a review, unless its URL contains a secret.
  package func text(out: String, teacher: Teacher) -> String {
    var nextSteps: [String] = []
    if hasHumanTeacher != true {
      let hasSecret = teacher.isEndpoint && !RedactedURL(teacher.model).secrets.isEmpty
      let shownTeacher = hasSecret ? "URL" : shellWord(teacher.model)
      nextSteps.append(
        "To see where the student disagrees with the teacher, run "
          + "`comd review \(shellWord(runFolder)) --teacher \(shownTeacher)`.")
    }
    if !classes.isEmpty, certificates.allSatisfy(\.recall.isEmpty) {
      nextSteps.append(
        "The certificate covers the folder as a whole. To certify a class's recall, pass --recall.")
    }
    // A certificate that misses its target matters more than the latest one.
    let decisive = certificates.lastIndex { !$0.isMet } ?? certificates.indices.last
    let basis = [decisive.map(certificateSentence), costSentence, correctionSentence]
    let verdict = BriefVerdict(
      findings: findings(out: out), basis: Set(basis.compactMap(\.self)), nextSteps: nextSteps,
      student: student, runFolder: runFolder)
    return verdict.text
  }

  private var sourcesText: String {
    let origins: KeyValuePairs<AnswerLine.Source, String> = [
      .student: "the student", .teacher: "the teacher",
      .human: hasHumanTeacher == true ? "you" : "your labels",
    ]
    let counts = origins.compactMap { source, origin in
      sources[source.rawValue].map { "\(grouped($0)) from \(origin)" }
    }
    return counts.joined(separator: ", ")
  }

  private var certificateSentences: [String] {
    let firstOfLatest = certificates.count - Self.latestCertificates
    let shown = certificates.enumerated().filter { index, certificate in
      !certificate.isMet || index >= firstOfLatest
    }
    var sentences: [String] = []
    let omitted = certificates.count - shown.count
    if omitted > 0 { sentences.append("\(omitted) earlier certificates reach their targets.") }
    return sentences + shown.map { index, _ in certificateSentence(at: index) }
  }

  private func certificateSentence(at index: Int) -> String {
    let batch = index == 0 ? "first images" : "added images"
    let noun = certificates.count == 1 ? "images" : batch
    let images = "the \(grouped(certificates[index].images)) \(noun)"
    return certificates[index].sentence(about: images, isAccuracy: hasHumanTeacher == true)
  }

  private var costSentence: String? {
    guard let requests else { return nil }
    let spent = cost.map { String(format: " They cost %.2f.", $0) } ?? ""
    let forAll = costOfAll.map { String(format: ", and cost about %.2f", $0) } ?? ""
    return "The teacher got \(grouped(requests)) requests in all, including endpoint checks and "
      + "retries.\(spent) Asking about every image would take \(grouped(images))\(forAll)."
  }

  private var classesByFrequency: [(key: String, value: Class)] {
    classes.sorted { first, second in
      if first.value.images == second.value.images { return first.key < second.key }
      return first.value.images > second.value.images
    }
  }

  private var classTable: String {
    let rows = classesByFrequency.prefix(Self.classRowsMax).map { name, counts in
      let agreed = counts.checked == 0 ? "–" : "\(counts.agreed) of \(counts.checked)"
      return [shortened(name), grouped(counts.images), grouped(counts.fromStudent), agreed]
    }
    return textTable(["answer", "images", "from the student", "agreed in the random sample"], rows)
  }
}

extension Certificate {
  fileprivate func sentence(about images: String, isAccuracy: Bool) -> String {
    /// A guarantee is rounded down. The tolerance keeps 0.95 from becoming 94.9 %.
    func least(_ share: Double) -> String {
      let thousandths = (share * 1_000 + 1e-6).rounded(.down)
      return percent(thousandths / 1_000)
    }
    let confidence = Int(100 * (1 - Self.risk))
    let teacher = corrections == nil ? "the teacher" : "the calibrated teacher"
    let claim =
      isAccuracy
      ? "the accuracy is at least \(least(agreement)) on"
      : "\(teacher) agrees on at least \(least(agreement)) of"
    var text = "At \(confidence) % confidence, \(claim) \(images)"
    for (name, share) in recall.sorted(by: <) {
      text += ", and the recall of \(name) is at least \(least(share))"
    }
    let withoutSample = ", by \(isAccuracy ? "your own" : "its") answers alone."
    text += drawn == 0 ? withoutSample : " (checked on a random sample of \(grouped(drawn)))."
    if let corrections {
      text +=
        " The teacher's own replies may agree less often: \(grouped(corrections.count)) of its "
        + "\(grouped(corrections.total)) answers about these images are corrected."
    }
    if unanswered > 0 {
      let consequence =
        isAccuracy ? "your answer count as errors" : "the teacher's answer count as disagreements"
      text += " The \(unanswered) images without \(consequence)."
    }
    if isMet { return text }
    let targetFlags = recall.isEmpty ? "--agreement" : "--agreement or --recall"
    let remedy =
      isHopeless
      ? ", and too many have no answer to reach it: lower \(targetFlags), or change the prompt in "
        + "a new --dir. To send those again, delete their lines from label/teacher.jsonl in the "
        + "run's folder, and rerun the command."
      : ": raise --max-teacher-requests\(isAccuracy ? "" : " or --budget"), and rerun the command."
    // It comes first, because a brief verdict cuts off a long list of recalls.
    return "The labels of \(images) are short of the target\(remedy) \(text)"
  }
}
