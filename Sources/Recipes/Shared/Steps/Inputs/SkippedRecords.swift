package import ComdCoordinatorRuntime
package import ComdData
import ComdMessages
import ComdStore
import Foundation
package import Logging

extension SkippedRecords {
  /// Further records are counted but not listed.
  static let listedMax = 10_000
  private static let loggedMax = 20

  package mutating func add(_ problem: DataProblem) {
    count += 1
    reasons[problem.kind.topic, default: 0] += 1
    guard records.count < Self.listedMax else { return }
    records.append(
      Record(
        file: problem.file, record: problem.record, line: problem.line,
        reason: "\(problem.kind)"))
  }

  /// - Parameter topic: the category under which it is counted.
  package mutating func add(file: String, topic: String, reason: String) {
    count += 1
    reasons[topic, default: 0] += 1
    if records.count < Self.listedMax { records.append(Record(file: file, reason: reason)) }
  }

  package mutating func add(_ listing: ImageListing, in folder: String) {
    for (reason, files) in listing.skipped.sorted(by: { $0.key < $1.key }) {
      for file in files { add(file: folder + "/" + file.text, topic: reason, reason: reason) }
    }
  }

  /// Writes the list into the run's folder, and logs the first records.
  ///
  /// - Parameters:
  ///   - total: number of records read, including the skipped ones.
  ///   - share: the maximum fraction to skip; up to 10 records are always allowed.
  /// - Throws: `PreparationError.tooManySkipped`.
  package func finish(of total: Int, atMost share: Double, in folder: RunFolder, _ log: Logger)
    throws
  {
    let path = folder.skipped(phase)
    guard count > 0 else {
      try? FileManager.default.removeItem(atPath: path)
      return
    }
    try FileManager.default.createDirectory(
      atPath: folder.skipped, withIntermediateDirectories: true)
    try RunReport.encoder().write(self, toFile: path)
    for record in records.prefix(Self.loggedMax) { log.warning("skipped an input: \(record)") }
    let byReason = reasons.sorted { ($1.value, $0.key) < ($0.value, $1.key) }
      .map { "\($0.value) × \($0.key)" }.joined(separator: "; ")
    let isListed = count > Self.loggedMax ? " (\(byReason)); all are listed in \(path)" : ""
    log.warning("\(title): \(count) of \(total) records skipped\(isListed)")
    let most = max(10, Int(share * Double(total)))
    if count > most {
      throw PreparationError.tooManySkipped(self, total: total, most: most, list: path)
    }
  }

  /// The name for messages. `phase` is also a file's name, so it has hyphens in place of spaces.
  package var title: String { phaseTitle(phase.replacing("-", with: " ")) }

  /// The lists of a run, in the order of their names.
  static func all(in folder: RunFolder) -> [SkippedRecords] {
    let names = (try? FileManager.default.contentsOfDirectory(atPath: folder.skipped)) ?? []
    return names.sorted().compactMap {
      JSONDecoder().decode(Self.self, fromFile: folder.skipped + "/" + $0)
    }
  }
}

extension SkippedRecords.Record: CustomStringConvertible {
  package var description: String {
    let place = [record.map { "record \($0)" }, line.map { "line \($0)" }]
      .compactMap(\.self).joined(separator: ", ")
    return (place.isEmpty ? file : "\(file), \(place)") + ": " + reason
  }
}
