public import ComdTransformer

extension Generator {
  /// Generates outputs for a list of requests, batching as many as the limits allow.
  /// - Returns: the answers in the order of the requests.
  /// - Throws: as `admit`, or `NotFinite`, for the first failed request; the others are cancelled.
  public func run(_ inputs: [GenerationInput]) throws -> [GeneratedAnswer] {
    precondition(activeCount == 0, "other requests are in flight")
    var answers: [GeneratedAnswer?] = Array(repeating: nil, count: inputs.count)
    var next = 0
    defer { for id in 0..<next { cancel(id) } }
    while next < inputs.count || activeCount > 0 {
      while next < inputs.count, activeCount < limits.batchMax {
        try admit(inputs[next], id: next)
        next += 1
      }
      for ended in step() { answers[ended.id] = try ended.result.get() }
    }
    return answers.compactMap { $0 }
  }
}

extension GenerationLimits {
  /// The same limits, with caching across requests disabled.
  public var withoutCaches: GenerationLimits {
    var limits = self
    limits.prefixBytesMax = 0
    limits.featureBytesMax = 0
    return limits
  }
}
