public import ComdMessages

/// Reads the augmentor's replies as they arrive, so that little is left to do after the last one.
/// Its results do not depend on which replies it has received, or in which order.
public struct ProposalReader: Sendable {
  private let requests: [Int: AugmentorRequest]
  private var received: [Int: (reply: GenerationResult, proposals: [Proposal])] = [:]

  public init(_ requests: [AugmentorRequest]) {
    self.requests = Dictionary(requests.map { ($0.index, $0) }) { first, _ in first }
  }

  /// - Parameter index: that of the reply's request.
  public mutating func receive(_ reply: GenerationResult, at index: Int) {
    guard let request = requests[index] else { return }
    received[index] = (reply, proposals(of: request, in: reply))
  }

  /// The proposals in a request's final reply, which is nil if its job failed permanently.
  public func proposals(of request: AugmentorRequest, in reply: GenerationResult?) -> [Proposal] {
    if let (earlier, proposals) = received[request.index], earlier.stop == reply?.stop,
      earlier.text == reply?.text
    {
      return proposals
    }
    return zip(request.proposals(in: reply), request.sources).map { proposal, source in
      var proposal = proposal
      proposal.cleaned = proposal.cleanText(like: source)
      return proposal
    }
  }
}
