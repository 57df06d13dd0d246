import ComdPlatform
import Testing

@Suite("Redaction")
struct RedactionTests {
  @Test(
    "removes a URL's login, query and keys in its path, even if the URL is invalid",
    arguments: [
      ("http://gpu-box:8000/v1/", "http://gpu-box:8000/v1/"),
      ("http://[::1]:80/v1beta1/openai", "http://[::1]:80/v1beta1/openai"),
      ("https://me:p@ss@h/v1", "https://h/v1"), ("https://token@h", "https://h"),
      ("https://h/v1?mail=a@b&key=x#y", "https://h/v1"),
      ("https://h/sk-abc12345/v1", "https://h/KEY/v1"),
      ("https://h/correct-horse-battery/v1", "https://h/KEY/v1"),
      ("http://me:p#ss@h/v1", "http://…"), ("http://me:p/ss@h/v1", "http://…"),
      ("me:pw@proxy:3128", "proxy:3128"),
    ])
  func url(whole: String, shown: String) {
    let url = RedactedURL(whole)
    #expect(url.description == shown && url.secrets.isEmpty == (whole == shown))
  }

  @Test("tells credentials from what an answer may also contain")
  func credentials() {
    let url = RedactedURL("http://me:p%40ss@h/image-description-service/v1?key=abc&format=markdown")
    #expect(url.credentials == ["p%40ss", "p@ss", "abc"])
    #expect(url.login == "me:p@ss" && url.withoutLogin.hasPrefix("http://h/image"))
  }

  @Test("removes a command's secrets from the command and from its output")
  func command() {
    let command = RedactedCommand(
      #"HF_TOKEN="first one" KEY=$MY_KEY serve --api-key second --hub=http://me:third@h {model}"#)
    #expect(
      command.description
        == #"HF_TOKEN="KEY" KEY=$MY_KEY serve --api-key KEY --hub=http://h {model}"#)
    #expect(command.cleaned("args: ['second']") == "args: ['KEY']")
  }

  @Test(
    "leaves a query at the end of the URL of a route",
    arguments: ["http://h/v1?k=a/", "http://h/v1/?k=a/#b", "http://h/v1/models?k=a/"])
  func route(base: String) {
    #expect(appending(route: "/models", to: base) == "http://h/v1/models?k=a/")
  }
}
