import ComdBasics
import Testing

@testable import ComdSettings

@Suite("The limits of a config file")
struct YAMLLimitsTests {
  /// Mappings that double with each line, up to the anchor `a40`.
  private static let doubling =
    "a0: &a0 { x: y }\n"
    + (1...40).map { "a\($0): &a\($0) { <<: [*a\($0 - 1), *a\($0 - 1)] }\n" }.joined()

  private static func nested(_ depth: Int, around inner: String = "x") -> String {
    String(repeating: "[", count: depth) + inner + String(repeating: "]", count: depth)
  }

  private static func list(_ count: Int, of item: String) -> String {
    "[" + Array(repeating: item, count: count).joined(separator: ",") + "]"
  }

  private func refusal(_ text: String) -> String? {
    do {
      _ = try WrittenValue(yaml: text, file: "f")
      return nil
    } catch {
      return error.description
    }
  }

  @Test("count aliases as expanded, wherever they are used")
  func aliases() {
    for use in ["b: *a40", "b: { *a40 : 1, c: 2 }", "? *a40\n: 1", "b: [*a40 : 1]", "<<: *a40"] {
      #expect(refusal(Self.doubling + use)?.contains("20000 keys and values") == true, "\(use)")
    }
    let long = "a: &a " + String(repeating: "x", count: 1 << 18)
    #expect(refusal(long + "\nb: [*a, *a]") == nil)
    #expect(refusal(long + "\nb: [*a, *a, {*a : 1}]")?.contains("1048576 bytes") == true)
    let deep = "a: &a \(Self.nested(40))\nb: "
    #expect(refusal(deep + Self.nested(23, around: "*a")) == nil)
    #expect(refusal(deep + Self.nested(24, around: "*a"))?.hasPrefix("f:2: ") == true)
  }

  @Test("are exact")
  func boundaries() {
    #expect(refusal(Self.nested(64)) == nil)
    #expect(refusal(Self.nested(65))?.contains("64 levels") == true)
    #expect(refusal(Self.nested(5_000))?.contains("64 levels") == true)
    #expect(refusal(Self.list(19_999, of: "x")) == nil)
    #expect(refusal(Self.list(20_000, of: "x"))?.contains("20000 keys and values") == true)
    let directives = (0...100).map { "%TAG !t\($0)! x\n" }
    #expect(refusal(directives.dropLast().joined() + "--- a") == nil)
    #expect(refusal(directives.joined() + "--- a")?.contains("%TAG") == true)
  }

  @Test("allow only scalars as keys")
  func keys() {
    #expect(refusal("a: &a name\nb: { *a : [1], c: { d: 2 } }") == nil)
    for text in ["a: &a [x]\nb: { *a : 1 }", "{ a: 1, { b: 2 }: 3 }", "? [a]\n: 1"] {
      #expect(refusal(text)?.contains("used as a key") == true, "\(text)")
    }
  }

  @Test("also hold for --set")
  func assignment() {
    var given = GivenSettings()
    given.set("evaluate", to: Self.nested(65))
    let error = #expect(throws: SettingsError.self) { try given.resolve(inputs: .unchecked) }
    #expect(error?.description.contains("evaluate: invalid YAML: more than 64 levels") == true)
  }

  @Test("end the list of problems after a hundred")
  func manyProblems() {
    #expect(problems(adding: "evaluate: " + Self.list(5_000, of: "x")).count == 100)
    #expect(problems(adding: (1...5_000).map { "k\($0): 1\n" }.joined()).count == 100)
  }

  @Test("leave a random text with a value or a problem, but never with a crash")
  func randomText() {
    let parts = [
      "&a ", "*a ", "&b ", "*b ", "[", "]", "{", "}", ",", ": ", "? ", "- ", "\n", "  ", "x", "<<",
      "~", "'", "!!str ", "---\n", "1:1:1:1:1:1:1:1:1:1:1:1",
    ]
    var random = SeededRandom(seed: 1)
    var parsed = 0
    for length in (0..<3_000).map({ 1 + $0 % 9 }) {
      let text = (0..<length).compactMap { _ in parts.randomElement(using: &random) }.joined()
      guard let value = try? WrittenValue(yaml: text, file: "f") else { continue }
      _ = value.jsonObject
      parsed += 1
    }
    #expect(parsed > 300)
  }
}
