import NIOCore
import NIOHTTP1

/// Collects whole requests from SwiftNIO's parser, within the limits of `HTTPRules`.
final class RequestReader: ChannelInboundHandler {
  typealias InboundIn = HTTPServerRequestPart

  private let rules: HTTPRules
  private var head: RequestHead?
  private var body: [UInt8] = []
  private var finished: [(head: RequestHead, body: [UInt8])] = []
  private var problem: HTTPProblem?
  private var isContinueDue = false
  /// Whether bytes have arrived since the end of the last request.
  var hasBegun = false

  init(_ rules: HTTPRules) { self.rules = rules }

  /// The parser, followed by this reader.
  func handlers() -> [any ChannelHandler] {
    var limits = NIOHTTPDecoderLimitConfiguration()
    limits.maxHeaderListSize = rules.headBytesMax
    limits.maxHeaderFieldCount = rules.headersMax
    let parser = HTTPRequestDecoder(limitConfiguration: limits)
    // The parser's own limits do not count white space, or bytes after an `Upgrade` request.
    return [ByteToMessageHandler(parser, maximumBufferSize: rules.headBytesMax), self]
  }

  /// The bytes of the buffered bodies.
  var byteCount: Int { finished.reduce(body.count) { $0 + $1.body.count } }

  /// The input that the client must send next.
  var awaited: HTTPRules.Awaited { head != nil ? .restOfBody : hasBegun ? .restOfHead : .request }

  /// - Returns: the next request; nil if it is incomplete.
  /// - Throws: for a malformed request, after which the stream cannot be parsed any further.
  func next() throws(HTTPProblem) -> (head: RequestHead, body: [UInt8])? {
    if !finished.isEmpty { return finished.removeFirst() }
    if let problem { throw problem }
    return nil
  }

  /// Returns true once for a client that waits for `100 Continue` before it sends the body.
  func takeContinue() -> Bool {
    defer { isContinueDue = false }
    return isContinueDue && head != nil
  }

  /// Frees all requests.
  func discard() {
    head = nil
    body = []
    finished = []
  }

  func channelRead(context: ChannelHandlerContext, data: NIOAny) {
    guard problem == nil else { return }
    do throws(HTTPProblem) {
      switch unwrapInboundIn(data) {
      case .head(let parsed):
        guard finished.count < rules.pipelinedMax else {
          throw HTTPProblem(429, "too many pipelined requests; wait for the replies")
        }
        head = try RequestHead(parsed, bodyBytesMax: rules.bodyBytesMax)
        isContinueDue = head?["expect"]?.lowercased() == "100-continue"
      case .body(let part):
        guard body.count + part.readableBytes <= rules.bodyBytesMax else {
          throw .bodyTooLarge(rules.bodyBytesMax)
        }
        body += part.readableBytesView
      case .end:
        if let head { finished.append((head, body)) }
        head = nil
        body = []
        hasBegun = false
      }
    } catch {
      problem = error
    }
  }

  func errorCaught(context: ChannelHandlerContext, error: any Error) {
    guard problem == nil else { return }
    problem =
      switch error {
      case HTTPParserError.headerOverflow, is ByteToMessageDecoderError.PayloadTooLargeError:
        HTTPProblem(431, "the request headers exceed 16 kB or \(rules.headersMax) lines")
      case HTTPParserError.invalidMethod:
        HTTPProblem(400, "not an HTTP request; use http://, not https://")
      case HTTPParserError.invalidVersion: .unsupportedVersion
      default: HTTPProblem(400, "malformed request: \(error)")
      }
  }
}
