/// Decides for how long steps only decode after a slow prefill.
///
/// A step that encodes an image can take seconds. Without a pause in prefill, an answer would get
/// one token for each image behind it, and the first of a folder would take minutes.
struct PrefillPacing {
  /// The time that decoding still gets; negative if its last step took more than that.
  private var credit = Duration.zero

  var allowsPrefill: Bool { credit <= .zero }

  /// A chat gets as much time as the prefill took. Other requests get 2 % of it, because small
  /// decode batches cost throughput.
  mutating func record(_ step: Duration, prefills: Bool, isInteractive: Bool) {
    guard prefills else {
      credit -= step
      return
    }
    credit = min(credit, .zero)
    if step > .seconds(1) { credit += isInteractive ? step : step / 50 }
  }
}
