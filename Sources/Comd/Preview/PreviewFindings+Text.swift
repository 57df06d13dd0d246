import ComdSharedSteps
import ComdWorkerRuntime
import Foundation

extension PreviewFindings {
  /// The findings for the terminal: the inputs, the teacher's answers, and the estimates.
  package var text: String {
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
      facts.append(["prompts with their images, tokens"] + cells(tokens))
    }
    if let tokens = inputs.sampleTokens {
      facts.append(["pretraining samples, tokens"] + cells(tokens))
    }
    if !facts.isEmpty {
      parts.append(textTable(["", "min", "median", "p90", "max"], facts))
    }
    if let context = inputs.contextLength { parts.append("student context: \(context) tokens") }
    if inputs.questions > 0 {
      var text =
        "\(inputs.questions) prompts for training, \(inputs.questionsWithImage) with an image"
      if inputs.repeatedQuestions > 0 {
        text += "; \(inputs.repeatedQuestions) more are duplicates, and are left out"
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
    if let answersText { parts.append(answersText) }
    // The summary has the figures of a single one.
    if servers.count > 1 { parts.append(serversText) }
    if !summary.isEmpty { parts.append(summary.joined(separator: "\n")) }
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

  private var serversText: String {
    let rows = servers.map { server in
      let tokens = [server.promptTokens, server.replyTokens].map { $0?.description ?? "–" }
      let cost = server.cost.map { String(format: "%.2f", $0) } ?? "–"
      return [server.role, server.model, "\(server.requests)"] + tokens + [cost]
    }
    return textTable(["role", "model", "requests", "tokens in", "tokens out", "cost"], rows)
  }
}
