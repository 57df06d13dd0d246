import ComdChat
import Foundation
import TestSupport
import Testing

@Suite("A Jinja template")
struct JinjaTests {
  private func cases() throws -> [String: String] {
    struct Golden: Decodable { var cases: [String: String] }
    let data = try Data(contentsOf: URL(filePath: fixture("Jinja/golden.json")))
    return try JSONDecoder().decode(Golden.self, from: data).cases
  }

  private func failure(_ source: String) -> String {
    #expect(throws: JinjaError.self) { try JinjaTemplate(source).render([:]) }?.description ?? ""
  }

  @Test("renders to the same text as with jinja2")
  func golden() throws {
    for (source, expected) in try cases() {
      #expect(try JinjaTemplate(source).render([:]) == expected, "\(source)")
    }
  }

  @Test("reports the line of an error")
  func lines() {
    #expect(failure("\n{% if 1 %}\n{{ raise_exception('no') }}{% endif %}") == "line 3: no")
    #expect(failure("\n{{ a.b }}").hasPrefix("line 2: cannot read b of an undefined value"))
    #expect(failure("{{ 1 | odd }}").contains("odd is not supported"))
  }

  @Test("that is corrupted anywhere renders or throws, and never crashes")
  func damaged() throws {
    for source in try cases().keys {
      for place in source.indices {
        _ = try? JinjaTemplate(String(source[..<place])).render([:])
        _ = try? JinjaTemplate(String(source[..<place] + source[place...].dropFirst())).render([:])
      }
    }
  }

  @Test("pays for the bytes of every name that it looks up")
  func longNames() {
    let name = String(repeating: "a", count: 50_000)
    let items = "{% set n = namespace(l=[{'a': 1}]) %}{% macro m(\(name)) %}{% endmacro %}"
    for step in [
      "{{ \(name) }}", "{% set \(name) = 1 %}", "{% set n.\(name) = 1 %}", "{{ m() }}",
      "{% for \(name) in [1] %}{% endfor %}", "{% macro \(name)() %}{% endmacro %}",
      "{% set x = namespace(\(name)=1) %}",
    ] {
      let source = items + "{% for i in range(100) %}\(step){% endfor %}"
      #expect(failure(source).contains("evaluation limit"), "\(step.suffix(30))")
    }
    for term in ["range(100) | selectattr('a' * 50000)", "{'a' * 50000: 1} in range(100)"] {
      #expect(failure("{% set x = \(term) %}").contains("evaluation limit"), "\(term)")
    }
  }

  @Test("rejects runs of marks that take quadratic time, however they are made")
  func marks() {
    for source in [
      #"{{ {'a' ~ '\u0301' * 70 ~ '\u0316': 1} | length }}"#,
      #"{{ ('\U0001F1E9' * 100).rstrip() }}"#,
      #"{% for i in range(100) %}{{ '\u0301' }}{% endfor %}"#,
      "{{ a" + String(repeating: "\u{301}", count: 100) + " }}",
    ] {
      #expect(failure(source).contains("in a row"), "\(source)")
    }
  }

  @Test("treats text as code points, as Python does")
  func codePoints() throws {
    let source =
      #"{% set s = 'e\u0301' %}{{ s.startswith('e') }} {{ s.rstrip('\u0301') }} {{ 'e' in s }} "#
      + #"{{ 'a\r\nb'.split('\n') | length }}"#
    #expect(try JinjaTemplate(source).render([:]) == "True e True 2")
  }

  @Test("is limited in time, memory and stack depth")
  func hostile() {
    func repeated(_ step: String) -> String {
      "{% set n = namespace(a='a') %}{% for i in range(9999) %}{% set n.a = \(step) %}{% endfor %}"
    }
    for source in [
      repeated("n.a + n.a"), repeated("[n.a]"), repeated("range(9999)"), "{{ 'a' * 2000000000 }}",
      "{% macro m() %}{{ m() }}{% endmacro %}{{ m() }}", "{{ ('a' * 9999) | join('b' * 999999) }}",
    ] {
      #expect(failure(source).contains("evaluation limit"), "\(source)")
    }
    for piece in ["(", "not ", "-", "1 + ", "a.", "1 }}{% if 1 %}{{ "] {
      #expect(
        failure("{{ " + String(repeating: piece, count: 2_000) + "1 }}").contains("too deeply"))
    }
    #expect(failure("{{ 2000000000 * 2000000000 * 2000000000 }}").contains("cannot be applied"))
  }
}
