import Domain
import Endpoints
import Formats

let pixel = Image(width: 1, height: 1, pixels: [1, 2, 3]).png()

extension ChatClient {
  /// Every image of the request is a single pixel.
  func answer(_ request: GenerationRequest) async throws -> Reply {
    try await answer(request, images: request.prompt.images { _ in pixel })
  }
}
