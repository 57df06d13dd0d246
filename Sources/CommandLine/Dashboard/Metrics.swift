import ComdCoordinatorCore
import ComdMessages

/// The status in Prometheus's text format; `Examples/monitoring/metrics.txt` is an example.
///
/// Counters reset when the coordinator restarts, except endpoint counters, which span the run.
func metrics(_ status: StatusReport) -> String {
  var text = MetricsText()
  text.addRun(status)
  text.addJobs(status)
  if let training = status.training { text.addTraining(training) }
  // Endpoints are listed among the workers, named after their roles.
  text.addWorkers(status.workers.filter { ModelRole(rawValue: $0.name) == nil })
  text.addServers(status.servers ?? [])
  return text.text
}

private struct MetricsText {
  enum Kind { case gauge, counter }

  var text = ""

  /// Adds a metric with one sample for each set of labels. Unknown values are omitted.
  mutating func add(
    _ name: String, _ kind: Kind, _ help: String, _ samples: [(labels: String, value: Double?)]
  ) {
    let known = samples.compactMap { labels, value in value.map { (labels, $0) } }
    if known.isEmpty { return }
    text += "# HELP comd_\(name) \(help)\n# TYPE comd_\(name) \(kind)\n"
    for (labels, value) in known {
      text += "comd_\(name)\(labels.isEmpty ? "" : "{\(labels)}") \(value)\n"
    }
  }

  mutating func add(_ name: String, _ kind: Kind, _ help: String, _ value: Double?) {
    add(name, kind, help, [("", value)])
  }

  mutating func addRun(_ status: StatusReport) {
    // Such as `answering 1`: the phase and its iteration.
    let phase = status.phase.split(separator: " ")
    add(
      "run_info", .gauge, "The run and its current phase, as labels.",
      [("run=\"\(status.run)\",phase=\"\(phase.first ?? "")\"", 1)])
    add(
      "iteration", .gauge, "Current iteration, starting at 1.",
      phase.count > 1 ? Double(phase[1]) : nil)
    add("iterations_planned", .gauge, "Planned number of iterations.", Double(status.iterations))
    add("paused", .gauge, "1 if the run is paused.", status.paused ? 1 : 0)
    add("run_progress_ratio", .gauge, "Progress of the run, from 0 to 1.", status.runProgress)
    add(
      "run_remaining_seconds", .gauge, "Estimated time to the end of the run.",
      status.runEtaSeconds)
    add(
      "phase_remaining_seconds", .gauge, "Estimated time to the end of the current phase.",
      status.etaSeconds)
    add(
      "current_failures", .gauge, "Ongoing failures, as listed by comd status.",
      Double(status.troubles?.count ?? 0))
    add(
      "instructions", .gauge, "Instructions in the pools.",
      [
        ("pool=\"tuning\"", Double(status.tuningPool)),
        ("pool=\"cache\"", Double(status.cachePool)),
      ])
  }

  mutating func addJobs(_ status: StatusReport) {
    let jobs = status.jobs
    add(
      "jobs", .gauge, "Jobs in the current phase; quarantined jobs count as ended.",
      [
        ("state=\"waiting\"", Double(jobs.waiting)), ("state=\"leased\"", Double(jobs.leased)),
        ("state=\"ended\"", Double(jobs.done)),
      ])
    add(
      "jobs_per_second", .gauge, "Job throughput, averaged over the most recent jobs.",
      status.jobsPerSecond)
    add(
      "jobs_set_aside_total", .counter, "Jobs quarantined after repeated failures.",
      Double(jobs.quarantined))
    add(
      "jobs_reassigned_total", .counter,
      "Jobs reassigned from a lost or stalled worker.", Double(jobs.reassigned))
  }

  mutating func addTraining(_ training: StatusReport.Training) {
    add("training_steps", .gauge, "Completed steps of this training run.", Double(training.steps))
    add(
      "training_steps_planned", .gauge, "Total steps of this training run.",
      Double(training.stepsTotal))
    add("training_loss", .gauge, "Loss of the last step.", training.loss)
    add(
      "training_members", .gauge, "Workers in the current step.", Double(training.members.count))
  }

  /// Per-worker series are omitted above `workersMax` workers, to limit cardinality.
  mutating func addWorkers(_ workers: [StatusReport.Worker]) {
    add(
      "workers", .gauge, "Connected workers, by health.",
      ["alive", "suspect", "draining"].map { health in
        ("health=\"\(health)\"", Double(workers.count { $0.health == health }))
      })
    if workers.count > Self.workersMax { return }
    func each(_ value: (StatusReport.Worker) -> Double?) -> [(labels: String, value: Double?)] {
      workers.map { ("worker=\"\($0.name)\"", value($0)) }
    }
    add(
      "worker_jobs_total", .counter, "Jobs completed by a worker since it joined.",
      each { Double($0.accepted) })
    add(
      "worker_busy_seconds_total", .counter, "Compute time of a worker since it joined.",
      each { $0.busySeconds })
    add(
      "worker_speed_ratio", .gauge, "Speed of a worker relative to the median.",
      each { $0.speed })
    add(
      "worker_invalid_messages_total", .counter, "Invalid messages dropped from a worker.",
      each { Double($0.dropped) })
  }

  private static let workersMax = 50

  mutating func addServers(_ servers: [ServerTokens]) {
    add(
      "server_requests_total", .counter, "Requests to OpenAI-compatible endpoints.",
      servers.map { ("role=\"\($0.role)\"", Double($0.requests)) })
    add(
      "server_tokens_total", .counter, "Input (in) and output (out) tokens of endpoints.",
      servers.flatMap { server in
        [
          ("role=\"\(server.role)\",direction=\"in\"", Double(server.promptTokens)),
          ("role=\"\(server.role)\",direction=\"out\"", Double(server.replyTokens)),
        ]
      })
    add(
      "server_cost_total", .counter, "Cost of endpoint tokens at the configured prices.",
      servers.map { ("role=\"\($0.role)\"", $0.cost) })
  }
}
