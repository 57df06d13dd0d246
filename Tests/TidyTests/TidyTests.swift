import Foundation
import TestSupport
import Testing

/// What the compiler does not enforce: the purity of modules that decide and the style's limits.
@Suite("The source tree")
struct TidyTests {
  struct SourceFile {
    var path: String
    var lines: [Substring]
  }

  /// Every file of ours with one of the endings below `folder`, in path order; generated ones are
  /// skipped.
  static func files(_ folder: String, endings: [String] = [".swift", ".c", ".h"]) throws
    -> [SourceFile]
  {
    let base = repository.appending(path: folder)
    let all = FileManager.default.enumerator(atPath: base.path)?.compactMap { $0 as? String } ?? []
    return
      try all
      .filter { path in endings.contains { path.hasSuffix($0) } }
      .filter { !$0.contains("CProtocol/") }
      .sorted()
      .map { path in
        let text = try String(contentsOf: base.appending(path: path), encoding: .utf8)
        return SourceFile(
          path: "\(folder)/\(path)",
          lines: text.split(separator: "\n", omittingEmptySubsequences: false))
      }
  }

  static func imports(of file: SourceFile) -> [Substring] {
    file.lines.compactMap { line in
      let words = line.split(separator: " ")
      guard let place = words.firstIndex(of: "import"), place <= 1, words.count > place + 1 else {
        return nil
      }
      return words[place + 1]
    }
  }

  @Test("has only time limits that a test on a busy machine does not reach")
  func timeLimits() throws {
    let files = try ["Tests", "Examples/extending"].flatMap {
      try Self.files($0, endings: ["Tests.swift"])
    }
    let pattern = /timeLimit\(\.minutes\((\d+)/
    let limits = files.flatMap { file in
      file.lines.compactMap { $0.firstMatch(of: pattern) }
        .map { (path: file.path, minutes: Int($0.1) ?? 0) }
    }
    try #require(!limits.isEmpty)
    for limit in limits { #expect(limit.minutes >= 20, "\(limit.path)") }
  }

  @Test(
    "keeps clocks, files and sockets out of the modules that decide",
    arguments: [
      "Common/Basics/JSON", "Protocol/Messages", "Engine/Chat", "Data/Text",
      "Coordinator/CoordinatorCore", "Worker/WorkerCore", "Recipes/OpenEnded/Rules",
      "../Development/Simulation",
    ])
  func pureModules(folder: String) throws {
    let allowed: Set<Substring> = [
      "ComdBasics", "ComdMessages", "ComdChat", "ComdData", "ComdSharedRules",
      "ComdCoordinatorCore", "ComdWorkerCore", "HeapModule",
    ]
    let files = try Self.files("Sources/\(folder)")
    try #require(!files.isEmpty, "no sources found in \(folder)")
    for file in files {
      for name in Self.imports(of: file) where !allowed.contains(name) {
        Issue.record("\(file.path) imports \(name)")
      }
      for (number, line) in file.lines.enumerated() {
        for word in Self.impure where line.contains(word) {
          Issue.record("\(file.path):\(number + 1) uses \(word)")
        }
        // Drawn from the system's generator, unless another one is named.
        for word in [".random(in:", ".shuffled()", ".shuffle()", ".randomElement()"]
        where line.contains(word) && !line.contains("using:") {
          Issue.record("\(file.path):\(number + 1) draws with \(word) from the system")
        }
      }
    }
  }

  @Test("starts no process with all variables of its own: there are keys among them")
  func environments() throws {
    for file in try Self.files("Sources") + Self.files("Development") {
      let text = file.lines.joined(separator: "\n")
      // `ChildProcess` has no default for them.
      let startsProcesses = text.contains("Process()") || text.contains("import Subprocess")
      #expect(!startsProcesses || file.path.hasSuffix("/ChildProcess.swift"), "\(file.path)")
    }
  }

  @Test("takes every Mutex from Platform, so that ThreadSanitizer sees it")
  func locks() throws {
    for file in try Self.files("Sources") + Self.files("Development") + Self.files("Tests")
    where file.path != "Sources/Common/Platform/Mutex.swift" {
      #expect(
        !Self.imports(of: file).contains("Synchronization"), "\(file.path): import ComdPlatform")
    }
  }

  @Test("calls no function of libm whose rounding depends on the platform")
  func portableMath() throws {
    let names =
      "exp2?|expm1|log(?:2|10|1p)?|pow|a?(?:sin|cos|tan)h?|atan2|erfc?|[lt]gamma|cbrt|hypot"
    let call = try NSRegularExpression(
      pattern: #"(?:^|[^\w.]|Glibc\.|Foundation\.)(?<!func )(\#(names))f?\("#)
    for file in try Self.files("Sources") where !file.path.hasSuffix("/PortableMath.swift") {
      let code = file.lines.map { $0.split(separator: "//", omittingEmptySubsequences: false)[0] }
        .joined(separator: "\n")
      for match in call.matches(in: code, range: NSRange(code.startIndex..., in: code)) {
        let name = (code as NSString).substring(with: match.range(at: 1))
        // The command line's `log` prints a line.
        if name == "log", file.path.hasPrefix("Sources/CommandLine/") { continue }
        Issue.record("\(file.path) calls \(name): use PortableMath")
      }
    }
  }

  private static let impure = [
    "Task {", "Task.detached", "SystemRandomNumberGenerator", "ContinuousClock", "SuspendingClock",
  ]

  @Test("keeps lines within 100 columns")
  func sizes() throws {
    let files = try Self.files("Sources") + Self.files("Development") + Self.files("Tests")
    try #require(files.count > 10)
    for file in files {
      for (number, line) in file.lines.enumerated() where line.count > 100 {
        // What a test reads stays in one piece.
        let start = line.drop { $0 == " " }
        let isLiteral = start.hasPrefix("#\"") || start.hasPrefix("\"")
        if isLiteral, file.path.hasPrefix("Tests/") { continue }
        Issue.record("\(file.path):\(number + 1) has \(line.count) columns")
      }
    }
  }

  /// The number of tuple assignments in Swift code.
  ///
  /// Every form counts: with `let`, with `var` or with neither, in a condition or within braces,
  /// over several lines, and whether it packs values or takes a result apart. So does a declaration
  /// of several names without a value.
  static func tupleAssignments(in code: String) throws -> Int {
    let tuple = #"\((?:[^(),]|\([^()]*\))++,(?:[^()]|\([^()]*\))++\)"#
    let declaration = #"\b(?:let|var) "# + tuple
    let statementStart = #"(?:^ *|[{;] | in |^ *(?:case .*|default): )"#
    let assignment = statementStart + tuple + #" =\s"#
    let pattern = try NSRegularExpression(
      pattern: declaration + "|" + assignment, options: .anchorsMatchLines)
    return pattern.numberOfMatches(in: code, range: NSRange(0..<code.utf16.count))
  }

  @Test("counts every form of a tuple assignment, and nothing else")
  func tupleAssignmentForms() throws {
    let assignments = [
      "let (a, b) = (1, 2)", "  var (a, b) = try pair()", "guard let (a, b) = pair else { return }",
      "private let (a, b): (Int, Int)", "  (self.a, b[f(1)]) = (\n1, 2\n)", "(a, b) =\n  pair",
      "if x { (a, b) = (b, a) }", "each { x in (a, b) = x }", "  case .c(let x): (a, b) = x",
    ]
    for code in assignments { #expect(try Self.tupleAssignments(in: code) == 1, "\(code)") }
    let others = [
      "let a = (1, 2)", "(a, b) == (1, 2)", "var a: (Int, Int) = (1, 2)", "for (a, b) in pairs {",
      "if case .pair(let a, let b) = c {", "(a as B).c = 1",
    ]
    for code in others { #expect(try Self.tupleAssignments(in: code) == 0, "\(code)") }
  }

  @Test("has at most 3 tuple assignments in 1,000 lines")
  func tupleAssignmentRate() throws {
    let files = try Self.files("Sources", endings: [".swift"])
    let lines = files.reduce(0) { $0 + $1.lines.count }
    let assignments = try files.reduce(0) { count, file in
      try count + Self.tupleAssignments(in: file.lines.joined(separator: "\n"))
    }
    try #require(lines > 1_000)
    #expect(1_000 * assignments <= 3 * lines, "\(assignments) in \(lines) lines")
  }

  @Test("holds no unfinished work, and nothing that ends the program in place of an error")
  func unfinished() throws {
    let marks = ["TO" + "DO", "FIX" + "ME", "try" + "!", "fatal" + "Error(", "Thread." + "sleep"]
    for file in try Self.files("Sources") + Self.files("Development") + Self.files("Tests") {
      for (number, line) in file.lines.enumerated() {
        for mark in marks where line.contains(mark) {
          Issue.record("\(file.path):\(number + 1) contains \(mark)")
        }
      }
    }
  }
}
