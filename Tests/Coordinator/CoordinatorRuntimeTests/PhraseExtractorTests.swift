import Foundation
import Settings
import Testing

@testable import CoordinatorRuntime

@Suite("An external noun-phrase extractor")
struct PhraseExtractorTests {
  private func extractor(_ command: String) throws -> PhraseExtractor {
    try PhraseExtractor(.spacy(command: command))
  }

  @Test("gets one line per caption, and its phrases are lower-cased and trimmed")
  func phrases() throws {
    let extractor = try extractor(
      #"while read -r a b; do echo "[\"The $a \", \"\", \"$b\"]"; done"#)
    // More captions than fit in the pipe's buffer, and one that contains a newline.
    let many = [String](repeating: "one Two", count: 20_000)
    #expect(try extractor.phrases(of: many) == many.map { _ in ["the one", "two"] })
    #expect(
      try extractor.phrases(of: ["red\ndog", "a b"]) == [["the red", "dog"], ["the a", "b"]])
    try extractor.finish()
  }

  @Test("that prints invalid JSON, exits early or fails is reported with command and reason")
  func useless() throws {
    func reason(_ command: String) throws -> String {
      let error = #expect(throws: PhraseExtractorError.self) {
        let extractor = try extractor(command)
        _ = try extractor.phrases(of: ["a dog", "a cat"])
        try extractor.finish()
      }
      #expect(error?.description.contains("noun_phrases: `\(command)`") == true)
      return error?.what ?? ""
    }
    #expect(
      try reason("while read -r line; do echo invalidMessage; done").contains("invalidMessage"))
    #expect(try reason("read -r line; echo '[\"dog\"]'") == "it exited early")
    #expect(
      try reason("while read -r line; do echo '[]'; done; exit 3") == "it exited with status 3")
    #expect(try reason("exit 1") == "it exited early")
  }
}
