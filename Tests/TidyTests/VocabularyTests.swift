import Foundation
import TestSupport
import Testing

/// Keeps out the words that the project once used in place of the field's terms.
@Suite("The vocabulary")
struct VocabularyTests {
  /// Each term, and the retired phrases that it replaces.
  private static let terms: KeyValuePairs<String, [String]> = [
    "image": ["picture", "pictures"], "conversation": ["dialogue", "dialogues"],
    "fine-tuning": ["tune", "tunes", "tuned", "tuning", "tunings"],
    "train on": ["learnt", "taught"], "accuracy": ["right answers"],
    "projector pretraining": ["stage 1", "stage1"], "validation set": ["held out"],
    "chat template": ["conversation template"], "system prompt": ["system text"],
    "special token": ["control token", "control tokens"], "reasoning": ["thoughts"],
    "top-k or argmax": ["likeliest"], "similarity": ["likeness"], "LoRA": ["low rank adapters"],
    "quarantined or aborted": ["set aside", "given up", "give up", "gives up", "gave up"],
    "skipped or excluded": ["left out", "leave out", "leaves out"], "truncated": ["cut off"],
    "bit-identical": ["same bits"], "silent data corruption": ["wrongly"],
    "OpenAI-compatible endpoint": ["behind a server", "chat protocol"],
    "dashboard": ["page of a run"], "external": ["outside engine", "outside trainer"],
    "resumes": ["goes on"], "fix": ["mend", "mended"],
  ]

  /// Phrases that contain a retired word and are the field's, or the paper's name for a pool.
  private static let allowed = [
    "fine tune", "fine tunes", "fine tuned", "fine tuning", "fine tunings", "instruction tuning",
    "tuning pool", "tuning pools", "pools tuning", "tuning iteration", "tuning start",
    "system text string", "let system text", "right answers place",  // accidents of Swift syntax
  ]

  /// Files that keep a retired word because it is stored, sent or read by a model.
  private static let exceptions: [String: Set<String>] = [
    "Sources/Settings/Aliases.swift": ["*"], "Sources/CommandLine/Report/DisplayName.swift": ["*"],
    "LegacyPrompts.swift": ["picture"],
    "TemplateExport.swift": ["pictures"], "GGUFMetadata.swift": ["picture", "dialogue"],
    "Pools.swift": ["tuning"], "RunReport.swift": ["tuning"], "RunStore+Report.swift": ["tuning"],
    "Schema.swift": ["tuning"], "Restoring.swift": ["tuning"], "Results.swift": ["tuning"],
    "StatusPage.swift": ["tuning"], "OwnTemplateTests.swift": ["pictures", "dialogues"],
    "Metrics.swift": ["tuning"], "PoolsTests.swift": ["tuning"], "WorldRunTests.swift": ["tuning"],
    "Shapes/Wording.swift": ["picture"], "docs/glossary.md": ["stage 1"],
    "docs/results.md": ["stage 1"],
  ]

  /// The retired phrases in a line, with the term to use for each. Identifiers count as words.
  static func retired(in line: some StringProtocol) -> [(phrase: String, term: String)] {
    var text = " "
    var previous: Character = " "
    for character in line {
      let isWord = character.isLetter || character.isNumber
      if !isWord || character.isUppercase && previous.isLowercase, text.last != " " { text += " " }
      if isWord { text += character.lowercased() }
      previous = character
    }
    text += " "
    let words = Set(text.split(separator: " ").map(String.init))
    guard !words.isDisjoint(with: keywords) else { return [] }
    for phrase in allowed { text.replace(" \(phrase)", with: " _") }
    return terms.flatMap { term, phrases in
      phrases.filter { text.contains(" \($0) ") }.map { ($0, term) }
    }
  }

  /// The longest word of each phrase: most lines have none of them.
  private static let keywords = Set(
    terms.flatMap(\.value).compactMap { phrase -> String? in
      phrase.components(separatedBy: " ").max { $0.count < $1.count }
    })

  /// A line without the names that have to stay as 1.0 had them. In Markdown, those are code spans.
  /// In code, they are string literals of a few words, and any literal of a test or a tool.
  private static func prose(of line: Substring, in path: String) -> String {
    let isMarkdown = path.hasSuffix(".md")
    let isData = !path.hasPrefix("Sources/") && !line.contains("@Test") && !line.contains("@Suite")
    let quote: Character = isMarkdown || line.contains("///") ? "`" : "\""
    return line.split(separator: quote, omittingEmptySubsequences: false).enumerated()
      .filter { $0 % 2 == 0 || !(isMarkdown || isData || $1.count { $0 == " " } < 5) }
      .map(\.element).joined(separator: " _ ")
  }

  @Test("recognizes a retired phrase in prose and in identifiers, and not inside a standard term")
  func recognized() {
    #expect(Self.retired(in: "let isCutOff = maxPictures").map(\.term) == ["image", "truncated"])
    #expect(Self.retired(in: "The held-out set").map(\.phrase) == ["held out"])
    #expect(Self.retired(in: "Fine-tuning on the tuning pool; we recommend it").isEmpty)
  }

  @Test("of code, messages and documents has no retired phrase")
  func clean() throws {
    var files = try ["Sources", "Development", "Tests"].flatMap { try TidyTests.files($0) }
    files += try TidyTests.files("docs", endings: [".md"])
    for path in ["README.md", "ARCHITECTURE.md", "CONTRIBUTING.md", "cluster.yaml"] {
      let text = try String(contentsOf: repository.appending(path: path), encoding: .utf8)
      files.append(.init(path: path, lines: text.split(separator: "\n")))
    }
    try #require(files.count > 500)
    // Dated entries of the log stay as they were written.
    for file in files where !file.path.hasPrefix("docs/log/") && !file.path.contains("TidyTests/") {
      let excepted = Self.exceptions.first { file.path.hasSuffix($0.key) }?.value ?? []
      if excepted.contains("*") || file.path.hasSuffix("/AliasTests.swift") { continue }
      for (number, line) in file.lines.enumerated() where !Self.retired(in: line).isEmpty {
        for (phrase, term) in Self.retired(in: Self.prose(of: line, in: file.path))
        where !excepted.contains(phrase) {
          Issue.record("\(file.path):\(number + 1) says \"\(phrase)\": write \"\(term)\"")
        }
      }
    }
  }
}
