import ComdCoordinatorCore
import ComdSharedRules
import ComdSharedSteps
import ComdTaskRules
import Foundation

// The tables of a verdict, for the terminal and the report page alike.

extension Verdict {
  /// - Parameter rowsMax: of more classes, those with the lowest agreement are shown.
  func agreementTable(rowsMax: Int = .max) -> Table {
    guard measurements.hasValidationSet else { return ([], []) }
    var parts = measurements.classes + measurements.fields
    if parts.count > rowsMax {
      let measured = parts.filter { $0.student.total > 0 }
      parts = Array(measured.sorted { $0.student.value < $1.student.value }.prefix(rowsMax))
    }
    func cell(_ share: Proportion) -> String { share.total == 0 ? "–" : percent(share.value) }
    let isText = ([measurements.agreement] + parts).contains { $0.characterErrorRate != nil }
    let rows = ([measurements.agreement] + parts).map { part in
      var row = [shortened(part.name), "\(part.student.total)", part.student.text]
      if let untrained = part.untrained { row.append(cell(untrained)) }
      // For a single class, that baseline is always 0 or 100 %.
      let isClass =
        measurements.classes.contains { $0.name == part.name }
        && part.name != measurements.agreement.name
      row.append(isClass ? "" : cell(part.majority))
      if isText { row.append(part.characterErrorRate.map { percent($0) } ?? "–") }
      return row
    }
    var header = [wording.measure, "images", "student (95 % interval)"]
    if measurements.agreement.untrained != nil { header.append("before fine-tuning") }
    header.append("majority-class baseline")
    if isText { header.append("character error rate") }
    return (header, rows)
  }

  /// - Parameter rowsMax: of more tags, those with the most errors are shown.
  func tagTable(rowsMax: Int = .max) -> Table {
    func errors(_ tag: Tag) -> Double {
      [tag.precision, tag.recall].reduce(0) { $0 + Double($1.total) - Double($1.count) }
    }
    var shown = measurements.tags ?? []
    if shown.count > rowsMax {
      shown = Array(shown.sorted { errors($0) > errors($1) }.prefix(rowsMax))
    }
    func cells(_ share: Proportion) -> [String] {
      [share.text, "\(share.count) of \(share.total)"]
    }
    let rows = shown.map { [shortened($0.name)] + cells($0.precision) + cells($0.recall) }
    return (
      ["tag", "precision (95 % interval)", "images", "recall (95 % interval)", "images"], rows
    )
  }

  /// The classifiers that were tried, with frozen encoders.
  var trialTable: Table {
    let rows = details.classifier?.trials.map { trial in
      [
        trial.student + (trial == details.classifier?.chosen ? " (chosen)" : ""),
        percent(trial.agreement),
        "\(trial.images)", trial.imagesPerSecond.map(short) ?? "–",
      ]
    }
    let title = "cross-validated agreement" + (measurements.fields.isEmpty ? "" : ", by field")
    return (["students tried (model:pixels:layers)", title, "images", "images/s"], rows ?? [])
  }

  /// The inputs that were tried, with the untrained student.
  var inputTable: Table { (details.input ?? InputTrial()).table }

  var accuracyTable: Table {
    guard let accuracy = measurements.accuracy else { return ([], []) }
    var rows = [
      ["\(accuracy.student.total) labels", accuracy.student.text, accuracy.teacher.text]
    ]
    for part in (accuracy.parts ?? []).prefix(Self.rowsMax) {
      let name = shortened(part.name)
      if !name.isEmpty { rows.append([name, part.student.text, part.teacher.text]) }
      guard let rates = part.characterErrorRates, rates.count == 2 else { continue }
      rows.append(
        [(name.isEmpty ? "" : name + ": ") + "character error rate"] + rates.map { percent($0) })
    }
    return (["accuracy", "student", "teacher"], rows)
  }

  /// Classes are numbered, so that the columns fit into a terminal.
  var confusionTable: Table {
    if measurements.classes.count > Self.rowsMax { return ([], []) }
    let rows = zip(measurements.classes, measurements.confusion).enumerated().map {
      index, row -> [String] in
      ["\(index + 1) \(shortened(row.0.name))"] + row.1.map { $0 == 0 ? "·" : String($0) }
    }
    return (["teacher ↓ student →"] + measurements.classes.indices.map { String($0 + 1) }, rows)
  }

  /// The report page has more of them, with their images.
  var disagreementTable: Table {
    let rows = details.disagreements.prefix(3).map {
      [shortened($0.image)] + excerpts(whereDiffering: $0.teacher, $0.student)
    }
    return (["most confident disagreements", "teacher", "student"], rows)
  }

  var speedTable: Table {
    let speeds = [("student", details.student), ("teacher", details.teacher)]
    let rows = speeds.compactMap { name, speed -> [String]? in
      guard let speed else { return nil }
      let rate = speed.imagesPerSecond
      return [
        name + (speed.isEndpoint ? " (endpoint)" : " (per worker)"), rate.map(short) ?? "–",
        speed.peakBytes.map { "\(short(Double($0) / 0x1p20)) MiB" } ?? "–",
        rate.map { clock(1_000 / $0) } ?? "–", speed.costPerImage.map { short(1_000 * $0) } ?? "–",
      ]
    }
    return (["", "images/s", "memory", "time for 1,000", "cost of 1,000"], rows)
  }
}

/// Both texts, shortened so that their first difference is seen.
func excerpts(whereDiffering a: String, _ b: String) -> [String] {
  let common = zip(a, b).prefix { $0 == $1 }.count
  let wouldHideDifference = common > 45 && max(a.count, b.count) > 60
  guard wouldHideDifference else { return [shortened(a), shortened(b)] }
  let context = 20
  return [a, b].map { shortened("…" + $0.dropFirst(common - context)) }
}
