import ComdClients
import ComdFormats
import ComdMessages
import ComdPlatform

let pixel = Image(width: 1, height: 1, pixels: [1, 2, 3]).png()

extension ChatClient {
  /// Every image of the request is a single pixel.
  func answer(_ request: GenerationRequest) async throws -> Reply {
    try await answer(request, images: request.prompt.images { _ in pixel })
  }
}

/// Sums what a client is sent, and collects its notices.
final class Tally: RequestMeter {
  private let state = Mutex((usage: TokenUsage(), notices: [String]()))

  var usage: TokenUsage { state.withLock { $0.usage } }
  var notices: [String] { state.withLock { $0.notices } }

  var options: ChatClient.Options {
    var options = ChatClient.Options()
    options.onNotice = { notice in self.state.withLock { $0.notices.append(notice) } }
    return options
  }

  func reserve() { state.withLock { $0.usage += .unreported } }

  func settle(_ usage: TokenUsage) {
    state.withLock {
      $0.usage.release()
      $0.usage += usage
    }
  }
}
