import Testing

@testable import ComdClients

@Suite("An HTTP client")
struct HTTPClientTests {
  @Test(
    "follows only redirects to the same server, or to its host's HTTPS port",
    arguments: [
      ("http://a:80/x", true), ("https://a/x", true), ("http://A:80/", true),
      ("http://a:81/x", false), ("https://b/x", false), ("http://b:80/x", false),
      ("https://a:80/x", true), ("https://a:8443/x", false), ("file:///x", false), ("", false),
    ])
  func redirection(next: String, isFollowed: Bool) {
    #expect(mayFollow(next, from: "http://a:80/v1/chat/completions") == isFollowed)
  }
}
