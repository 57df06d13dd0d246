import ComdBasics
import ComdPlatform

/// What `comd run` and `comd label` print last: the result, what it rests on, and what to do next.
///
/// Its text fits on a screen of 24 lines and 100 columns. The run's report has all findings and all
/// advice, and the text says how many findings it has left out.
package struct BriefVerdict {
  static let linesMax = 24
  static let columnsMax = 100
  private static let nextStepsMax = 2
  /// A longer paragraph is cut off. Only a long list of names makes one.
  private static let paragraphLinesMax = 5

  /// Paragraphs, in the order in which they are shown. The first one is the result. If the screen
  /// is too small, the last ones are left out.
  var findings: [String]
  /// The other findings that are never left out, because the result would mislead without them.
  var basis: Set<String>
  /// The most useful first.
  var nextSteps: [String]
  /// A remark on the next steps.
  var footnote: String?
  /// The student's folder.
  package var student: String?
  /// The command that uses the student, in the parts between which a line may break.
  package var command: [String] = []
  var runFolder: String

  package init(
    findings: [String], basis: Set<String>, nextSteps: [String], footnote: String? = nil,
    student: String? = nil, command: [String] = [], runFolder: String
  ) {
    self.findings = findings
    self.basis = basis
    self.nextSteps = nextSteps
    self.footnote = footnote
    self.student = student
    self.command = command
    self.runFolder = runFolder
  }

  package var text: String {
    var shown = self
    shown.nextSteps = Array(nextSteps.prefix(Self.nextStepsMax))
    while true {
      let lines = shown.lines(omitting: findings.count - shown.findings.count)
      let height = lines.map(Self.height).reduce(0, +)
      if height <= Self.linesMax || !shown.removeLeastImportant() {
        return lines.joined(separator: "\n")
      }
    }
  }

  /// A caveat on the result matters more than a second piece of advice, and less than the first.
  ///
  /// - Returns: false if only the result and its basis are left.
  private mutating func removeLeastImportant() -> Bool {
    if nextSteps.count > 1 {
      nextSteps.removeLast()
    } else if let last = findings.dropFirst().lastIndex(where: { !basis.contains($0) }) {
      findings.remove(at: last)
    } else if !nextSteps.isEmpty {
      nextSteps = []
    } else {
      return false
    }
    return true
  }

  private func lines(omitting omitted: Int) -> [String] {
    var lines = findings.flatMap { Self.wrapped($0, toWidth: Self.columnsMax) }
    if omitted > 0 {
      lines.append("The report has \(omitted) more \(omitted == 1 ? "finding" : "findings").")
    }
    if !nextSteps.isEmpty {
      lines += ["", "What to do next:"]
      for step in nextSteps {
        let wrapped = Self.wrapped(step, toWidth: Self.columnsMax - 2)
        lines += wrapped.enumerated().map { index, line in (index == 0 ? "- " : "  ") + line }
      }
      lines += footnote.map { Self.wrapped($0, toWidth: Self.columnsMax) } ?? []
    }
    lines += ["", "full report: comd report \(shellWord(runFolder))"]
    if let student { lines.append("student: \(student)") }
    return lines + commandLines
  }

  /// A long command continues after a backslash, so that it can still be pasted into a shell.
  private var commandLines: [String] {
    guard let first = command.first else { return [] }
    let continuation = " \\"
    var lines = ["to use it: \(first)"]
    for part in command.dropFirst() {
      let joined = lines[lines.count - 1] + " " + part
      if joined.count + continuation.count <= Self.columnsMax {
        lines[lines.count - 1] = joined
      } else {
        lines[lines.count - 1] += continuation
        lines.append("  " + part)
      }
    }
    return lines
  }

  /// The lines that the screen needs for a line of text. Paths and commands in backticks are never
  /// broken, so that they can be copied.
  private static func height(of line: String) -> Int {
    max(1, (line.count + columnsMax - 1) / columnsMax)
  }

  /// Breaks a paragraph between its sentences, and within those that are longer than a line.
  private static func wrapped(_ paragraph: String, toWidth width: Int) -> [String] {
    var lines: [String] = []
    for words in sentences(of: paragraph.printableLine) {
      let sentence = words.joined(separator: " ")
      for piece in sentence.count <= width ? [sentence] : words {
        if let last = lines.last, last.count + 1 + piece.count <= width {
          lines[lines.count - 1] = last + " " + piece
        } else {
          lines.append(piece)
        }
      }
    }
    if lines.count <= paragraphLinesMax { return lines }
    return lines.prefix(paragraphLinesMax - 1) + ["[…]"]
  }

  /// The words of each sentence. A command in backticks is one word, and so are a percentage and a
  /// short remark in parentheses, such as an interval.
  private static func sentences(of paragraph: String) -> [[String]] {
    var sentences: [[String]] = [[]]
    for match in paragraph.matches(of: word) {
      sentences[sentences.count - 1].append(String(match.output))
      if match.output.hasSuffix(".") { sentences.append([]) }
    }
    return sentences.filter { !$0.isEmpty }
  }

  private static let word = SharedRegex(/(?:`[^`]*`|\([^()]{1,40}\)| %|\S)+/)
}
