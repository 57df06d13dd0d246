import Foundation
import Testing

@testable import ComdClients

@Suite("An API key in a server's response")
struct KeyFilterTests {
  private let key = "sk-proj-AbC+/9 dEfGh1234567890xyz"

  @Test("is redacted verbatim, percent-encoded, and in fragments")
  func forms() throws {
    let filter = KeyFilter(key)
    let percents = try #require(key.addingPercentEncoding(withAllowedCharacters: .urlQueryAllowed))
    #expect(filter.cleaned("bad key \(key), \(percents).") == "bad key [key], [key].")
    #expect(filter.cleaned("bad key \(key.prefix(20))") == "bad key [key]")
    #expect(filter.cleaned("bad key …\(key.suffix(15))") == "bad key …[key]")
    #expect(filter.cleaned("keys begin with sk-proj-") == "keys begin with sk-proj-")
  }

  @Test("is redacted in base64, regardless of the surrounding bytes")
  func base64() {
    for user in ["", "a", "ab", "abc"] {
      let text = Data("\(user):\(key):".utf8).base64EncodedString()
      let clean = KeyFilter(key).cleaned(text)
      #expect(clean.contains("[key]") && clean.count < 20, "\(clean)")
    }
  }

  @Test("is also redacted as the password of basic authentication")
  func basic() {
    let encoded = Data("me:s3cret-word".utf8).base64EncodedString()
    let clean = KeyFilter("Basic \(encoded)").cleaned("\(encoded), me:s3cret-word, s3cret-word, me")
    #expect(clean == "[key], [key], [key], me")
  }

  @Test(
    "is not redacted if it is a placeholder for servers without authentication",
    arguments: ["EMPTY", "", nil])
  func none(key: String?) {
    #expect(KeyFilter(key).cleaned("The plate is EMPTY.") == "The plate is EMPTY.")
  }

  @Test("is redacted in JSON however it is escaped, and nothing else changes")
  func json() throws {
    let text = #"{"a": ["sk-proj-AbC\u002b\/9 dEfGh1234567890xyz", 1.25, true, null]}"#
    let clean = KeyFilter(key).cleaned(Data(text.utf8))
    #expect(String(decoding: clean, as: UTF8.self) == #"{"a":["[key]",1.25,true,null]}"#)
    let other = Data(#"{"a":  [1.250, "b"]}"#.utf8)
    #expect(KeyFilter(key).cleaned(other) == other)
  }
}
