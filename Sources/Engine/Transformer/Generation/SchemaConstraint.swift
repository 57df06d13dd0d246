public import ComdBasics

/// Constrained decoding for one request: the output is a document of a JSON schema.
///
/// It always knows tokens that would complete the document. When those are all that the token limit
/// has room for, they are written, so even an output that reaches its limit is valid.
public struct SchemaConstraint: Sendable {
  let table: TokenTable
  private var matcher: JSONMatcher
  /// Tokens that complete the document.
  private var ending: ArraySlice<Int32>
  /// Whether the model no longer chooses the tokens.
  private(set) var isEnding = false

  /// - Throws: `InputError.schemaUnspellable`.
  public init(_ schema: JSONSchema, _ table: TokenTable) throws(InputError) {
    matcher = JSONMatcher(schema)
    guard let ending = table.spell(matcher.completion) else { throw .schemaUnspellable }
    self.table = table
    self.ending = ending[...]
  }

  /// A token limit with which the document can be completed.
  var tokensNeeded: Int { ending.count }
  /// Whether the output ends here, without a stop token.
  var isFinished: Bool { isEnding ? ending.isEmpty : matcher.isFinished }

  /// Chooses the next token.
  ///
  /// Most tokens that a model proposes are allowed, so the allowed ones are listed only after one
  /// that is not. Without top-k and top-p, that equals sampling from the masked logits.
  /// - Parameters:
  ///   - remaining: how many tokens may still be written; at least `tokensNeeded`.
  ///   - propose: samples among the given tokens; nil means all.
  mutating func next(remaining: Int, stops: [Int32], propose: ([Int32]?) -> Int32) -> Int32 {
    guard !isEnding else { return ending.removeFirst() }
    // A number at the top level ends only with a stop token.
    let ends = ending.isEmpty ? stops : []
    func state(after token: Int32) -> JSONMatcher? {
      guard Int(token) < table.bytes.count, !table.bytes[Int(token)].isEmpty, !stops.contains(token)
      else { return nil }
      return matcher.advanced(by: table.bytes[Int(token)])
    }
    var token = propose(nil)
    if !ends.contains(token), state(after: token) == nil {
      let allowed = table.allowed(after: matcher).filter { !stops.contains($0) } + ends
      if !allowed.isEmpty { token = propose(allowed) }
    }
    if ends.contains(token) { return token }
    if let next = state(after: token), let rest = table.spell(next.completion),
      rest.count < remaining
    {
      matcher = next
      ending = rest[...]
      return token
    }
    isEnding = true
    return ending.popFirst() ?? stops[0]
  }
}
