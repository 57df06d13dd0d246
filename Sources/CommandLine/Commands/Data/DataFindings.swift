import ComdRecipes
import Comd
import ComdCoordinatorCore
import ComdCoordinatorRuntime
import ComdDistillation
import ComdWorkerRuntime

extension DataCheck {
  /// Everything that the check reports.
  struct Found: Encodable {
    static let workerCounts = [1, 2, 4, 8]

    var inputs: InputReport
    var memoryBytes: WorkerMemory?
    /// The estimated requests to each endpoint. The list is empty if all models run on workers.
    var servers: [ServerRequests] = []
    /// The estimated time for one worker on a machine like this one.
    var seconds: TimeEstimate?
  }
}

extension DataCheck.Found {
  var text: String {
    var parts = inputs.sources.map(text(of:))
    if let count = inputs.firstInstructions {
      parts.append(
        "the teacher will generate \(count) instructions; the figures below use placeholders")
    }
    var facts: [[String]] = []
    if let edges = inputs.imageEdges {
      facts.append(["\(inputs.images) images, longer edge in pixels"] + cells(edges))
    }
    if let tokens = inputs.questionTokens {
      facts.append(["instructions with their images, tokens"] + cells(tokens))
    }
    if let tokens = inputs.sampleTokens {
      facts.append(["pretraining samples, tokens"] + cells(tokens))
    }
    if !facts.isEmpty {
      parts.append(textTable(["", "min", "median", "p90", "max"], facts))
    }
    if let context = inputs.contextLength { parts.append("student context: \(context) tokens") }
    if inputs.questions > 0 {
      var text = "\(inputs.questions) instructions, \(inputs.questionsWithImage) with an image"
      if inputs.repeatedQuestions > 0 {
        text += "; \(inputs.repeatedQuestions) are duplicates"
      }
      if inputs.validation > 0 {
        text += "; \(inputs.validation) more form the validation set"
      }
      parts.append(text)
    }
    if !inputs.trainings.isEmpty {
      parts.append(
        textTable(
          ["training", "samples", "steps"],
          inputs.trainings.map { [displayName($0.name), "\($0.samples)", "\($0.steps)"] }))
    }
    if let memoryBytes { parts.append(text(of: memoryBytes)) }
    if !servers.isEmpty { parts.append(ServerRequests.text(servers)) }
    return parts.joined(separator: "\n\n")
  }

  private func text(of source: InputReport.Source) -> String {
    var lines = ["\(displayName(source.name)): \(source.file): \(source.records) records"]
    guard source.skipped > 0 else { return lines[0] + ", all valid" }
    lines[0] += ", \(source.skipped) skipped: \(reasonsText(source.reasons))"
    lines += source.examples.map { "  \($0)" }
    if source.skipped > source.examples.count {
      lines.append("  and \(source.skipped - source.examples.count) more")
    }
    return lines.joined(separator: "\n")
  }

  private func cells(_ spread: InputReport.Spread) -> [String] {
    [spread.least, spread.median, spread.ninetieth, spread.most].map { "\($0)" }
  }

  private func text(of memory: WorkerMemory) -> String {
    func size(_ bytes: Int) -> String {
      bytes < 1 << 30
        ? "\(short(Double(bytes) / 0x1p20)) MiB" : "\(short(Double(bytes) / 0x1p30)) GiB"
    }
    let training = Self.workerCounts.compactMap { count in
      memory.training[count].map { "\(size($0)) with \(count)" }
    }
    func sizes(_ need: WorkerMemory.Generation) -> String {
      "at least \(size(need.least)), \(size(need.most)) with batching"
    }
    let teacher = memory.teacher.map { "\n  teacher inference: \(sizes($0))" } ?? ""
    return """
      memory per worker\(teacher)
        student inference: \(sizes(memory.student))
        training: \(training.joined(separator: ", ")) workers, on top of the inference models
      """
  }

  /// Work is shared evenly, so the time is divided by the number of workers.
  func timeText(iterations: Int) -> String {
    guard let seconds else { return "" }
    func cell(_ range: TimeEstimate.Range, _ workers: Int) -> String {
      let from = range.from / Double(workers)
      let to = range.to / Double(workers)
      return clock(from) == clock(to) ? clock(to) : "\(clock(from)) to \(clock(to))"
    }
    var rows = [("pretraining", seconds.pretraining), ("iteration 1", seconds.firstIteration)]
    if let first = seconds.bootstrapping { rows.insert(("first instructions", first), at: 0) }
    if iterations > 1 { rows.append(("all \(iterations) iterations and pretraining", seconds.all)) }
    let table = textTable(
      ["time by number of workers like this machine"] + Self.workerCounts.map { "\($0)" },
      rows.map { name, range in [name] + Self.workerCounts.map { cell(range, $0) } })
    return "\n" + table
  }
}
