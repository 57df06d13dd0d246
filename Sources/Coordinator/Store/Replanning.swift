import ComdBlobStore
public import ComdMessages

// What a migration does if a recipe has changed. The run keeps what it has decided to ask, and all
// answers. The new recipe then runs from the top, and derives again what the migration has removed.

extension Database {
  /// Makes an unfinished run repeat some of its phases under the present recipe. A run that has
  /// finished keeps its results instead: see `RunStore.hasOutlivedRecipe`.
  ///
  /// - Parameter remove: deletes the facts and records that those phases have left.
  package func replan(removing remove: () throws -> Void) throws {
    guard try phase() != .finished else { return try setFact(outlivedRecipeFact, "true") }
    try carryOverAnswers(toJobs: "j.id >= (SELECT phase_start FROM run)")
    try execute(
      """
      UPDATE job_states SET state = \(code: .discarded), holder = NULL
      WHERE state IN (\(code: .open, .leased))
      """)
    try remove()
  }

  /// Lets the paid answers to some jobs also serve requests that ask the same in another way.
  ///
  /// - Parameter condition: SQL about `jobs j`.
  package func carryOverAnswers(toJobs condition: String) throws {
    _ = try rows(
      """
      SELECT j.request, j.address FROM jobs j JOIN results r ON r.address = j.address
      WHERE \(condition) AND j.role <> 'student' AND r.stop = \(StopReason.stopToken.rawValue)
      """
    ) { fields in
      guard let request = try fields.decoded(0, JobRequest.init).generation else { return }
      try run(
        "INSERT OR IGNORE INTO carried_answers VALUES (?, ?)", [request.question, fields.digest(1)])
    }
  }
}

extension RunStore {
  /// Whether the run has finished under a recipe that has changed since. The present recipe must
  /// not run on it, because it would add phases, and pay for them.
  public func hasOutlivedRecipe() throws(StoreError) -> Bool {
    try fact(outlivedRecipeFact) != nil
  }

  /// Gives requests that the ledger cannot answer the answers that an earlier plan has paid for.
  /// Each of those serves one request.
  public func adoptCarriedAnswers(for requests: [(address: Digest, request: GenerationRequest)])
    throws(StoreError)
  {
    if requests.isEmpty { return }
    if try read({ try $0.count("SELECT EXISTS (SELECT 1 FROM carried_answers)") }) == 0 { return }
    try write { db in
      try db.transaction {
        for (address, request) in requests {
          try db.adoptCarriedAnswer(to: request.question, at: address)
        }
      }
    }
  }
}

private let outlivedRecipeFact = "outlived_recipe"

extension Database {
  fileprivate func adoptCarriedAnswer(to question: Digest, at address: Digest) throws {
    var used = address
    if try count("SELECT 1 FROM results WHERE address = ?", [address]) == 0 {
      let sql = "SELECT address FROM carried_answers WHERE question = ? LIMIT 1"
      guard let earlier = try rows(sql, [question], { try $0.digest(0) }).first else { return }
      try run(
        """
        INSERT INTO results (address, worker, at, \(resultColumns))
        SELECT ?, worker, at, \(resultColumns) FROM results WHERE address = ?
        """, [address, earlier])
      used = earlier
    }
    try run("DELETE FROM carried_answers WHERE question = ? AND address = ?", [question, used])
  }
}

extension GenerationRequest {
  /// Identifies the request apart from what does not matter to a complete answer: its seed, its
  /// token limit, and a schema whose reader also takes free text.
  fileprivate var question: Digest {
    var plain = self
    plain.sampling.seed = 0
    plain.sampling.maxTokens = 0
    if form == .instructions { plain.form = .text }
    return Digest(hashing: plain.canonicalBytes)
  }
}
