import Foundation

/// Divides a growing reply into the parts of a stream, and ends it at the first stop string.
///
/// It omits a single space at the beginning, which many chat templates put after `Assistant:`.
/// Several spaces are indentation, as in `trimmedAnswer`.
///
/// It counts bytes. Counts of `Character`s would not add up: a later token can extend the last
/// one, as a vowel sign, an emoji modifier or the LF after a CR does.
struct ReplyText {
  private let stops: [Data]
  private var sentBytes = 0

  /// - Parameter stops: none is empty.
  init(stops: [String]) { self.stops = stops.map { Data($0.utf8) } }

  /// Returns the text to send next, and whether a stop string has ended the reply.
  ///
  /// - Parameters:
  ///   - text: the whole reply so far.
  ///   - settledBytes: the length of its beginning that cannot change; nil if it is complete.
  mutating func advance(to text: String, settledBytes: Int?) -> (new: String, isStopped: Bool) {
    let bytes = Data(text.utf8)
    if sentBytes == 0, bytes.starts(with: " ".utf8) {
      if let settledBytes, settledBytes < 2 { return ("", false) }
      if !bytes.starts(with: "  ".utf8) { sentBytes = 1 }
    }
    let start = min(sentBytes, bytes.count)
    let stop = stops.compactMap { bytes.range(of: $0, in: start..<bytes.count)?.lowerBound }.min()
    var end = stop ?? bytes.count
    if stop == nil, let settledBytes {
      // Hold back what may be the beginning of a stop string.
      let held = stops.map { $0.count - 1 }.max() ?? 0
      end = max(start, min(end, settledBytes - held))
      while end > start, end < bytes.count, UTF8.isContinuation(bytes[end]) { end -= 1 }
    }
    sentBytes = end
    return (String(decoding: bytes[start..<end], as: UTF8.self), stop != nil)
  }
}
