import Foundation
import Locations
package import Tasks

/// What `comd label` has written, what is guaranteed about it, and what it has cost.
package struct LabelSummary: Codable, Sendable {
  package struct Class: Codable, Sendable {
    /// The images with this answer, and those of them whose answer is the student's.
    var images = 0
    var fromStudent = 0
    /// The images of the random sample for which the student gave this answer, and the teacher too.
    var checked = 0
    var agreed = 0
  }

  /// Of the earlier ones, the text has only those that miss their targets.
  private static let latestCertificates = 10

  /// One for the images of the first call, and one for those that each later call found new.
  package var certificates: [Certificate]
  /// The images by who has answered them.
  var sources: [String: Int] = [:]
  /// The images by each `LabelFile.Mark` of their line.
  var marks: [String: Int] = [:]
  /// The files that have no line.
  var skipped: SkippedFiles
  /// By choice, or by `field: value`.
  var classes: [String: Class] = [:]
  /// All that an endpoint was sent, with probes and retries, and what that cost.
  var requests: Int?
  var cost: Double?
  /// The estimated cost of sending every image to the teacher.
  var costOfAll: Double?
  var student: String

  var images: Int { sources.values.reduce(0, +) }

  /// Sentences about the lines that are marked, and the files that have none.
  private var caveats: [String] {
    var sentences: [String] = []
    if let count = marks[LabelFile.Mark.truncated.rawValue] {
      sentences.append(
        "\(grouped(count)) answers end at the token limit, and are marked `truncated`: see "
          + "--max-new-tokens.")
    }
    if let count = marks[LabelFile.Mark.unanswered.rawValue] {
      sentences.append(
        "The teacher gave no valid answer about \(grouped(count)) images. They have the student's "
          + "answer, and are marked `unanswered`.")
    }
    if let count = marks[LabelFile.Mark.rejected.rawValue] {
      sentences.append(
        "The review found \(grouped(count)) answers wrong without correcting them. They are marked "
          + "`rejected`.")
    }
    if let first = skipped.problems.first {
      sentences.append(
        "\(grouped(skipped.images)) images could not be read, and have no line. The first: \(first)"
      )
    }
    return sentences
  }

  package func text(out: String) -> String {
    let counts = ["student", "teacher", "human"].compactMap { source in
      sources[source].map {
        "\(grouped($0)) " + (source == "human" ? "from your labels" : "from the \(source)")
      }
    }
    var lines = [
      "\(out) has answers for \(grouped(images)) images: \(counts.joined(separator: ", "))."
    ]
    lines += caveats
    let shown = certificates.enumerated().filter { index, certificate in
      !certificate.isMet || index >= certificates.count - Self.latestCertificates
    }
    if shown.count < certificates.count {
      lines.append("\(certificates.count - shown.count) earlier certificates reach their targets.")
    }
    for (index, certificate) in shown {
      let which = certificates.count == 1 ? "" : index == 0 ? "first " : "added "
      lines.append(certificate.sentence(about: "the \(grouped(certificate.images)) \(which)images"))
    }
    if let requests {
      let money = cost.map { String(format: ", which cost %.2f", $0) } ?? ""
      let all = costOfAll.map { String(format: ", and cost about %.2f", $0) } ?? ""
      lines.append(
        "The teacher got \(grouped(requests)) requests\(money). Asking about every image would "
          + "take \(grouped(images))\(all)."
      )
    }
    let rows = classes.sorted { ($1.value.images, $0.key) < ($0.value.images, $1.key) }.prefix(40)
      .map { name, own in
        [
          shortened(name), grouped(own.images), grouped(own.fromStudent),
          own.checked == 0 ? "–" : "\(own.agreed) of \(own.checked)",
        ]
      }
    if !rows.isEmpty {
      lines += [
        "",
        textTable(["answer", "images", "from the student", "agreed in the random sample"], rows),
      ]
      lines.append("A certificate is for all classes together, not for each one: see --recall.")
    }
    let folder = (student as NSString).deletingLastPathComponent
    return
      (lines + [
        "", "student: \(student)",
        "to see who is right where they disagree: comd review \(shellWord(folder))",
      ]).joined(separator: "\n")
  }
}

extension Certificate {
  fileprivate func sentence(about images: String) -> String {
    // A guarantee is rounded down.
    func least(_ share: Double) -> String { percent((share * 1_000 + 1e-6).rounded(.down) / 1_000) }
    let recalls = recall.sorted(by: <).map { ", and the recall of \($0) is at least \(least($1))" }
    var text =
      "At \(Int(100 * (1 - Self.risk))) % confidence, the teacher agrees on at least "
      + "\(least(agreement)) of \(images)"
      + recalls.joined()
      + (drawn == 0 ? ", by its own answers alone." : " (random sample: \(grouped(drawn))).")
    if unanswered > 0 {
      text += " The \(unanswered) images without the teacher's answer count as disagreements."
    }
    if isMet { return text }
    return text + " That is short of the target"
      + (isHopeless
        ? ", and they are too many to reach it: lower --agreement, or change the prompt."
        : ": raise --max-teacher-requests or --budget, and rerun the command.")
  }
}
