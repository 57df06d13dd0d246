import CoordinatorCore
import CoordinatorRuntime
import Domain

/// The status in Prometheus's text format; `Examples/monitoring/metrics.txt` is an example.
///
/// Counters begin at 0 when the coordinator starts, those of servers when the run does.
func metrics(_ status: StatusReport) -> String {
  var text = MetricsText()
  text.addRun(status)
  text.addJobs(status)
  if let training = status.training { text.addTraining(training) }
  // Models behind servers are among the workers, under the names of their roles.
  text.addWorkers(status.workers.filter { ModelRole(rawValue: $0.name) == nil })
  text.addServers(status.servers ?? [])
  return text.text
}

private struct MetricsText {
  enum Kind { case gauge, counter }

  var text = ""

  /// Adds a metric with one sample for each set of labels. Unknown values are left out.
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
      "run_info", .gauge, "The run and its present phase, as labels.",
      [("run=\"\(status.run)\",phase=\"\(phase.first ?? "")\"", 1)])
    add(
      "iteration", .gauge, "The present iteration, from 1.",
      phase.count > 1 ? Double(phase[1]) : nil)
    add("iterations_planned", .gauge, "All iterations of the run.", Double(status.iterations))
    add("paused", .gauge, "1 if the run is paused.", status.paused ? 1 : 0)
    add("run_progress_ratio", .gauge, "How much of the run is done, 0 to 1.", status.runProgress)
    add(
      "run_remaining_seconds", .gauge, "Estimated time to the end of the run.",
      status.runEtaSeconds)
    add(
      "phase_remaining_seconds", .gauge, "Estimated time to the end of the present phase.",
      status.etaSeconds)
    add(
      "current_failures", .gauge, "Failures that last, as comd status lists them.",
      Double(status.troubles?.count ?? 0))
    add(
      "journal_ended", .gauge, "1 if the run no longer records its events.",
      status.journalEnd == nil ? 0 : 1)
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
      "jobs", .gauge, "Jobs of the present phase; those that were set aside have ended, too.",
      [
        ("state=\"waiting\"", Double(jobs.waiting)), ("state=\"leased\"", Double(jobs.leased)),
        ("state=\"ended\"", Double(jobs.done)),
      ])
    add(
      "jobs_per_second", .gauge, "Jobs that end per second, averaged over the latest ones.",
      status.jobsPerSecond)
    add(
      "jobs_set_aside_total", .counter, "Jobs without a result, because workers failed at them.",
      Double(jobs.quarantined))
    add(
      "jobs_reassigned_total", .counter,
      "Jobs that were taken back from a worker that was lost or stuck.", Double(jobs.reassigned))
  }

  mutating func addTraining(_ training: StatusReport.Training) {
    add("training_steps", .gauge, "Steps of the present training.", Double(training.steps))
    add(
      "training_steps_planned", .gauge, "All steps of the present training.",
      Double(training.stepsTotal))
    add("training_loss", .gauge, "Loss of the last step.", training.loss)
    add(
      "training_members", .gauge, "Workers in the open step.", Double(training.members.count))
  }

  /// Every worker has series of its own, unless there are many.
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
      "worker_jobs_total", .counter, "Jobs that a worker has done since it joined.",
      each { Double($0.accepted) })
    add(
      "worker_busy_seconds_total", .counter, "Time that a worker has computed since it joined.",
      each { $0.busySeconds })
    add(
      "worker_speed_ratio", .gauge, "Speed of a worker; that of the median worker is 1.",
      each { $0.speed })
    add(
      "worker_invalid_messages_total", .counter, "Invalid messages of a worker that were dropped.",
      each { Double($0.dropped) })
  }

  private static let workersMax = 50

  mutating func addServers(_ servers: [ServerTokens]) {
    add(
      "server_requests_total", .counter, "Requests to models behind servers.",
      servers.map { ("role=\"\($0.role)\"", Double($0.requests)) })
    add(
      "server_tokens_total", .counter, "Tokens that servers have read (in) and written (out).",
      servers.flatMap { server in
        [
          ("role=\"\(server.role)\",direction=\"in\"", Double(server.promptTokens)),
          ("role=\"\(server.role)\",direction=\"out\"", Double(server.replyTokens)),
        ]
      })
    add(
      "server_cost_total", .counter, "What these tokens have cost, by the settings' prices.",
      servers.map { ("role=\"\($0.role)\"", $0.cost) })
  }
}
