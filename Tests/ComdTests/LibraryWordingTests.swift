import Testing

@testable import Comd

@Suite("The library's messages")
struct LibraryWordingTests {
  @Test(
    "name options as Swift spells them",
    arguments: [
      ("--prompt is empty", "`prompt` is empty"),
      ("check --teacher-api-key or --teacher", "check `teacher.apiKey` or `teacher`"),
      ("count once (--group-by).", "count once (`grouping`)."),
      ("add `--results-from a` and another --dir", "add `resultsFrom: a` and another `folder`"),
      ("omit `--dir`", "omit `folder`"),
      ("stopped; rerun the same command to resume", "stopped; repeat the call to resume"),
      ("check it with --preview", "check it with the command line's --preview"),
    ])
  func translated(message: String, expected: String) {
    #expect(LibraryWording.translate(message) == expected)
  }

  @Test(
    "leave commands and paths as they are",
    arguments: [
      "merge it with `comd model convert a --out FOLDER`",
      "unlike a student of `comd run --prompt`; to use it, pass --prompt to `comd predict`",
      "hub/models--teacher--images/config.json is missing",
    ])
  func unchanged(message: String) {
    #expect(LibraryWording.translate(message) == message)
  }
}
