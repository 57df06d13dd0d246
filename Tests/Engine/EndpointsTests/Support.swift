import Domain
import Endpoints
import Formats

extension ChatClient {
  /// Every image of the request is a single pixel.
  func answer(_ request: GenerationRequest) async throws -> Reply {
    let pixel = Image(width: 1, height: 1, pixels: [1, 2, 3]).png()
    return try await answer(request, images: request.prompt.images { _ in pixel })
  }
}
