import ComdMessages

// Results that another worker has to confirm, and faulty workers.

extension StoreModel {
  mutating func keepUnconfirmed(_ report: JobReport, from worker: WorkerID) {
    guard case .success(let result) = report.outcome else { return }
    update(report.job) { job in
      job.endedAttempts.insert(report.attempt)
      job.unconfirmed.append(
        UnconfirmedResult(worker: worker, attempt: report.attempt, result: result))
      if case .leased = job.state, report.attempt == job.attempts { job.state = .open }
    }
  }

  /// Removes the results that only this worker has computed. It follows `Exclusion`.
  mutating func distrust(_ name: String) {
    distrusted.insert(name)
    if hasUsedUnverifiedWork(of: name) { taintedBy.append(name) }
    let unverified = unverifiedRows(of: name)
    if taintedBy.isEmpty, !unverified.isEmpty { repairs += 1 }
    for place in jobs.indices {
      jobs[place].unconfirmed.removeAll { $0.worker.name == name }
      switch jobs[place].state {
      case .leased(let holder) where holder.name == name: jobs[place].state = .open
      case .done(let row) where unverified.contains(row): jobs[place].state = .discarded
      case .open, .leased, .done, .quarantined, .discarded: continue
      }
    }
    if bug != .keepUnverifiedResults { results = results.filter { !unverified.contains($0.value) } }
  }

  func hasUsedUnverifiedWork(of name: String) -> Bool {
    let unverified = unverifiedRows(of: name)
    return gradientsUsed.contains(name)
      || jobs.prefix(usedJobs).contains { $0.row.map(unverified.contains) == true }
  }

  /// The store of a new run that has imported this one's results.
  ///
  /// - Parameter revoked: the workers whose keys the user has revoked.
  func forCleanRun(revoking revoked: Set<String>) -> StoreModel {
    var clean = StoreModel(bug: bug, hasFaultyWorker: hasFaultyWorker)
    clean.distrusted = revoked
    for (address, row) in results.sorted(by: { $0.value < $1.value }) {
      clean.results[address] = clean.rows.count
      clean.rows.append(ResultRow(result: rows[row].result))
    }
    return clean
  }

  private func unverifiedRows(of name: String) -> Set<Int> {
    Set(
      results.values.filter { row in
        guard let origin = rows[row].origin, origin.worker == name else { return false }
        return self[origin.job]?.confirmedBy.isSubset(of: [name]) == true
      })
  }
}
