import ComdMessages
import Foundation
import TestSupport
import Testing

@testable import ComdClients

private func asked(_ form: ReplyForm, temperature: Double = 1) -> GenerationRequest {
  GenerationRequest(
    model: Digest(words: (0, 0, 0, 0)), prompt: Prompt([]),
    sampling: Sampling(temperature: temperature, maxTokens: 16, seed: 0), form: form)
}

private func read(
  _ body: String, _ form: ReplyForm = .text, status: Int = 200,
  from address: String = "http://a/v1/chat/completions"
) -> ChatReply {
  readReply(
    HTTPReply(address: address, status: status, data: Data(body.utf8)), to: asked(form),
    maxTokens: 16)
}

private func usage(_ text: String) -> String {
  #"{"choices": [{"message": {"content": "3"}}], "usage": \#(text)}"#
}

@Suite("A chat server's reply")
struct ChatReplyTests {
  @Test("is rejected if it is binary data")
  func noText() {
    let data = Data("{".utf8) + Data(repeating: 0xff, count: 20) + Data(": 1}".utf8)
    let reply = HTTPReply(address: "http://a/v1", status: 200, data: data)
    guard case .denied = readReply(reply, to: asked(.text), maxTokens: 16) else {
      Issue.record("bytes that are no text are an answer")
      return
    }
  }

  @Test("is the answer without the preceding reasoning")
  func thinking() {
    let cases: [(String, String?)] = [
      (completion(#"<think>\nhm</think>\n\nA dog."#), "A dog."),
      (completion("A <think> tag."), "A <think> tag."),
      (completion("<think>and so on", finish: "length"), nil),
      (
        #"{"choices": [{"message": {"content": null, "reasoning_content": "hm"}, "finish_reason": "length"}]}"#,
        nil
      ),
      (
        #"{"choices": [{"message": {"content": [{"type": "text", "text": "A dog."}]}}]}"#, "A dog."
      ),
      (completion("", finish: "stop"), ""),
      (completion(#"It may be blue.\n</think>\n\nred"#), "red"),
      (completion("[THINK]hm[/THINK]red"), "red"),
    ]
    for (body, text) in cases {
      switch read(body) {
      case .answer(let result, _): #expect(result.text == text, "\(body)")
      case .unusable(let reason, _):
        #expect(text == nil && reason.contains("reasoning used all tokens"), "\(body)")
      case let other: Issue.record("\(other)")
      }
    }
  }

  @Test("is marked as truncated at the token limit")
  func truncated() {
    guard case .answer(let result, _) = read(completion("A dog and", finish: "length")) else {
      Issue.record("no answer")
      return
    }
    #expect(result.stop == .maxTokens)
  }

  @Test("is also truncated if it reaches max_tokens, regardless of finish_reason")
  func truncatedByCount() {
    for (tokens, stop) in [(15, StopReason.stopToken), (16, .maxTokens)] {
      let body = usage(#"{"prompt_tokens": 7, "completion_tokens": \#(tokens)}"#)
      guard case .answer(let result, _) = read(body) else {
        Issue.record("no answer")
        return
      }
      #expect(result.stop == stop)
    }
  }

  @Test(
    "with missing or implausible usage is an answer with uncounted tokens",
    arguments: [
      "null", "{}", "7", #"{"prompt_tokens": -7, "completion_tokens": 2}"#,
      #"{"prompt_tokens": 4611686018427387904, "completion_tokens": 2}"#,
      #"{"prompt_tokens": 7, "completion_tokens": -4611686018427387904}"#,
      #"{"prompt_tokens": 1e300, "completion_tokens": 2}"#,
      #"{"prompt_tokens": 7.5, "completion_tokens": "2"}"#,
      #"{"prompt_tokens": 0, "completion_tokens": 0}"#,
    ])
  func uncounted(text: String) {
    guard case .answer(let result, let tokens) = read(usage(text)) else {
      Issue.record("no answer")
      return
    }
    #expect(result.text == "3" && result.promptTokens == 0)
    #expect(tokens == TokenUsage(requests: 1, uncounted: 1))
  }

  @Test(
    "that is not from a chat API means that the URL, API key or model name must be fixed",
    arguments: [
      (200, "<!doctype html><html>Chat</html>", "a web page"),
      (200, "  \n<html>", "a web page"), (200, "", "an empty reply"),
      (200, #"{"content": "3"}"#, "expected a chat completion"),
      (200, #"{"choices": []}"#, "expected a chat completion"),
      (200, "data: {\"choices\": []}", "expected a chat completion"),
      (200, "\u{1f}\u{0}\u{1}", "3 bytes of binary data"), (200, "[1, 2", "`[1, 2`"),
      (301, "", "has moved"), (401, "{}", "the API key was rejected"),
      (404, #"{"detail": "Not Found"}"#, "not found (404)"),
      (405, "", "not found (405)"), (407, "", "the API key was rejected"),
    ])
  func denied(status: Int, body: String, words: String) {
    guard case .denied(let reason) = read(body, status: status) else {
      Issue.record("\(read(body, status: status))")
      return
    }
    #expect(reason.contains(words))
  }

  @Test("from a URL without /v1 suggests adding it")
  func address() {
    for body in [#"{"detail": "Not Found"}"#, "<html>"] {
      let status = body == "<html>" ? 200 : 404
      guard
        case .denied(let reason) = read(body, status: status, from: "http://a/chat/completions"),
        case .denied(let other) = read(body, status: status)
      else {
        Issue.record("let in")
        return
      }
      #expect(reason.contains("/v1 missing") && !other.contains("/v1"))
    }
  }

  @Test("may have Retry-After in seconds or as a date")
  func retryAfter() throws {
    #expect(readRetryAfter("7") == .seconds(7))
    #expect(readRetryAfter("Fri, 31 Dec 1999 23:59:59 GMT") == .zero)
    #expect(readRetryAfter("Tue, 31 Dec 2999 23:59:59 GMT") == .seconds(3600))
    #expect(readRetryAfter("soon") == nil)
  }

  /// `8 6`, with 10 as two tokens, and more likely 8 than 7.
  private static let scores = """
    [{"token": "8", "logprob": -0.3, "top_logprobs": [{"token": "8", "logprob": -0.2876821}, \
    {"token": "7", "logprob": -1.3862944}]}, {"token": " ", "logprob": 0, "top_logprobs": []}, \
    {"token": "1", "logprob": 0, "top_logprobs": [{"token": "1", "logprob": 0}]}, \
    {"token": "0", "logprob": 0, "top_logprobs": [{"token": "0", "logprob": -0.6931472}]}]
    """

  @Test("with logprobs gives expected scores, as the native engine does")
  func expectedScores() {
    let body = completion("8 10", further: #", "logprobs": {"content": \#(Self.scores)}"#)
    guard case .answer(let result, _) = read(body, .scores(lead: "")) else {
      Issue.record("no expected scores")
      return
    }
    // 8 · 3/4 + 7 · 1/4, and 1 or 10 with equal probability.
    #expect(result.text == "7.75 5.50" && result.scores == JudgeScores(7.75, 5.5))
    // Of `8 10`, and of `9 1`, which is not among the top logprobs.
    #expect(abs(exp(result.choiceLogprobs[79]) - 0.375) < 1e-6)
    #expect(result.choiceLogprobs[80] == -9999)
  }

  @Test("in JSON also gives expected scores, regardless of other top-k tokens")
  func expectedInJSON() {
    func token(_ text: String, _ topLogprobs: [(String, Double)] = []) -> String {
      let others = topLogprobs.map { #"{"token": "\#($0)", "logprob": \#(log($1))}"# }
      return
        #"{"token": "\#(text)", "logprob": 0, "top_logprobs": [\#(others.joined(separator: ","))]}"#
    }
    let tokens = [
      token("{"), token(#"\"answer_1\":"#), token(" 8", [("The", 0.5), (" 8", 0.3), ("6", 0.1)]),
      token(","), token(#" \"answer_"#), token("2"), token(#"\":"#), token("4", [("4", 0.2)]),
      token("}"),
    ]
    let body = completion(
      "{}", further: #", "logprobs": {"content": [\#(tokens.joined(separator: ", "))]}"#)
    guard case .answer(let result, _) = read(body, .scores(lead: "")) else {
      Issue.record("no expected scores")
      return
    }
    #expect(result.text == "7.50 4.00")
  }

  @Test("with logprobs gives the most likely choice and the better answer")
  func choices() {
    let tokens = """
      , "logprobs": {"content": [{"token": " 2", "logprob": 0, "top_logprobs": [\
      {"token": " 2", "logprob": -0.2876821}, {"token": "1", "logprob": -1.3862944}]}]}
      """
    let expected: [(ReplyForm, String)] = [
      (.preference(lead: ""), "3.25 7.75"), (.choice(["1", "2", "3"], lead: ""), "2"),
    ]
    for (form, text) in expected {
      guard case .answer(let result, _) = read(completion(" 2", further: tokens), form) else {
        Issue.record("\(form)")
        continue
      }
      #expect(result.text == text)
    }
  }

  @Test(
    "with invalid logprobs is parsed as if it had none, or as written",
    arguments: ["NaN", "1e308", "-Infinity", "1000", "null", #""-1""#])
  func oddProbabilities(logprob: String) {
    let tokens = """
      , "logprobs": {"content": [{"token": "2", "logprob": 0, "top_logprobs": [\
      {"token": "2", "logprob": \(logprob)}, {"token": "1", "logprob": \(logprob)}]}]}
      """
    for form in [ReplyForm.preference(lead: ""), .choice(["1", "2"], lead: "")] {
      guard case .answer(let result, _) = read(completion("2", further: tokens), form) else {
        Issue.record("\(form)")
        continue
      }
      #expect(["1.00 10.00", "5.50 5.50", "1", "2"].contains(result.text))
    }
  }

  @Test(
    "without logprobs is parsed for the preferred answer",
    arguments: [
      ("2", "1.00 10.00"), ("**Answer 1** is better.", "10.00 1.00"), ("1 or 2", "1 or 2"),
    ])
  func writtenPreference(text: String, scores: String) {
    guard case .answer(let result, _) = read(completion(text), .preference(lead: "")) else {
      Issue.record("no answer")
      return
    }
    #expect(result.text == scores && result.choiceLogprobs.isEmpty)
    #expect((result.scores == nil) == (scores == text))
  }

  @Test(
    "in a different format than requested is left unchanged",
    arguments: ["8/10 7/10", "Answer 1: 8"])
  func otherWords(text: String) {
    let tokens = text.split(separator: "", omittingEmptySubsequences: true).map {
      #"{"token": "\#($0)", "logprob": 0, "top_logprobs": [{"token": "\#($0)", "logprob": 0}]}"#
    }
    let body = completion(
      text, further: #", "logprobs": {"content": [\#(tokens.joined(separator: ", "))]}"#)
    guard case .answer(let result, _) = read(body, .scores(lead: "")) else {
      Issue.record("read as scores")
      return
    }
    #expect(result.text == text && result.scores == nil)
  }

  @Test(
    "has the logprob of each token, or none if one of them is invalid",
    arguments: [
      ("-2", [-0.5, -2]), ("1e-7", [-0.5, 0]), ("-Infinity", [-0.5, -9999]), ("NaN", []),
      ("7", []), ("null", []), (#""-1""#, []),
    ] as [(String, [Float])])
  func tokenLogprobs(second: String, expected: [Float]) {
    let tokens = #"[{"token": "A", "logprob": -0.5}, {"token": " dog", "logprob": \#(second)}]"#
    let body = completion("A dog", further: #", "logprobs": {"content": \#(tokens)}"#)
    guard case .answer(let result, _) = read(body) else {
      Issue.record("no answer")
      return
    }
    #expect(result.text == "A dog" && result.logprobs == expected)
  }
}
