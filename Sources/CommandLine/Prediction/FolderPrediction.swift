import Datasets
import Foundation
import Logging
import Store
import Tasks

/// Predicts the images of a folder that a file does not have yet, in memory that does not depend on
/// their number. The answers are written in the order of the names, whatever order they come in.
/// Only an interruption writes some out of order: the teacher's, which have been paid for.
struct FolderPrediction: Sendable {
  private let folder: String
  private let out: String
  private let names: NameQueue
  private let file: PredictionFile
  private let answered: Int
  let missing: Int
  /// Entries of the folder that are not images.
  private let unlisted: Int

  /// - Parameters:
  ///   - settings: see `PredictionFile`.
  ///   - scratch: a folder for temporary files.
  init(of folder: String, to out: String, settings: [String: String], scratch: String) throws {
    let names = try NameQueue(path: scratch + "/names.sqlite")
    let progress = Progress("listing", unit: "images", total: nil)
    var (listed, failure) = (0, StoreError?.none)
    let listing = try ImageListing(folder: folder) { name in
      do throws(StoreError) { try names.insert(name.text) } catch { failure = error }
      listed += 1
      progress.update(listed)
      return failure == nil
    }
    if let failure { throw failure }
    for warning in listing.warnings { log("comd: \(warning)", .warning) }
    var (answered, newer, example) = (0, 0, "")
    let written = modificationTime(out)
    file = try PredictionFile(out, settings: settings) { name in
      guard try names.remove(name) else { return }
      answered += 1
      if modificationTime(folder + "/" + name) > written { (newer, example) = (newer + 1, name) }
    }
    if answered > 0 { log("comd: \(out) already has \(answered) of the images") }
    if newer > 0 {
      log(
        "comd: \(newer) of these images, such as \(example), were modified after \(out). To have "
          + "them answered again, delete their lines", .warning)
    }
    (self.folder, self.out, self.names) = (folder, out, names)
    (self.answered, missing, unlisted) = (answered, listed - answered, listing.files - listed)
  }

  /// - Parameters:
  ///   - card: the student's; nil for any other model.
  ///   - window: how many images may be started but not written.
  func run(_ predictor: Predictor, card: TaskCard?, window: () async -> Int) async throws {
    _ = try await predictor.model.prior()
    let progress = Progress("predicting", unit: "images", total: missing)
    var tally = PredictionTally(expecting: card?.validation, predictor.calibration)
    typealias Ended = (name: String, result: Result<Prediction, Unanswered>)
    try await withThrowingTaskGroup(of: (Int, Ended).self) { group in
      var (last, started, ahead, early) = ("", 0, 0, [Int: Ended]())
      defer {
        for case (let name, .success(let paid)) in early.values.sorted(by: { $0.name < $1.name })
        where paid.source == .teacher {
          // The error that has ended the loop is the one to report.
          guard (try? file.append(paid.json(image: name, predictor.model.task))) != nil else {
            break
          }
        }
      }
      while true {
        if tally.images % 64 == 0 { ahead = await window() }
        while started - tally.images < ahead, let name = try names.name(after: last) {
          let image = InputImage(name: folder + "/" + name, content: .file(folder + "/" + name))
          group.addTask { [started] in
            do {
              return (started, (name, .success(try await predictor.predict(image))))
            } catch let problem as Unanswered {
              return (started, (name, .failure(problem)))
            }
          }
          (last, started) = (name, started + 1)
        }
        guard let (number, ended) = try await group.next() else { return }
        early[number] = ended
        while let (name, result) = early.removeValue(forKey: tally.images) {
          if case .success(let prediction) = result {
            try file.append(prediction.json(image: name, predictor.model.task))
          }
          tally.add(result)
        }
        progress.update(tally.images + early.count)
      }
    }
    progress.finish(tally.images)
    if tally.skipped == tally.images, answered == 0 {
      throw CommandError.failed("no image got an answer")
    }
    tally.conclude(out: out, hasFallback: predictor.fallback != nil, unlisted: unlisted)
  }
}

private func modificationTime(_ path: String) -> Date {
  (try? FileManager.default.attributesOfItem(atPath: path))?[.modificationDate] as? Date
    ?? .distantPast
}

/// Counts predictions, and warns when a student is much less confident than on its validation set.
struct PredictionTally {
  /// Confidence is compared in spans of this many images, and at the end if there are the second.
  private static let span = (most: 200, fewest: 30)
  private static let dropMax = 0.15
  /// Further skipped images are only counted.
  private static let loggedMax = 100

  private(set) var (images, skipped) = (0, 0)
  private var (truncated, fromTeacher, marked) = (0, 0, 0)
  /// The mean calibrated confidence on the validation set; nil once there has been a warning.
  private var expected: Double?
  private var recent: [Double] = []

  init(expecting record: ConfidenceRecord?, _ calibration: ConfidenceCalibration?) {
    guard let record, let calibration, record.count > 0 else { return }
    expected =
      (record.agreed + record.disagreed).reduce(0) { $0 + calibration($1) } / Double(record.count)
  }

  /// - Returns: a warning, if this prediction has led to one.
  @discardableResult
  mutating func add(_ result: Result<Prediction, Unanswered>) -> String? {
    images += 1
    switch result {
    case .failure(let problem):
      skipped += 1
      if skipped <= Self.loggedMax { log("comd: skipped \(problem)", .warning) }
    case .success(let prediction):
      truncated += prediction.answer.isTruncated ? 1 : 0
      fromTeacher += prediction.source == .teacher ? 1 : 0
      marked += prediction.fallback == nil ? 0 : 1
      if let confidence = prediction.studentConfidence { recent.append(confidence) }
    }
    return recent.count == Self.span.most ? checkConfidence() : nil
  }

  private mutating func checkConfidence() -> String? {
    defer { recent = [] }
    let mean = recent.reduce(0, +) / Double(max(1, recent.count))
    guard let usual = expected, recent.count >= Self.span.fewest, mean < usual - Self.dropMax else {
      return nil
    }
    expected = nil
    let warning =
      "comd: the student's confidence is \(percent(mean)) on the last \(recent.count) images, "
      + "but was \(percent(usual)) on its validation set. They may differ from its training "
      + "images, and its verdict may not hold for them: train the next student with some of them"
    log(warning, .warning)
    return warning
  }

  mutating func conclude(out: String, hasFallback: Bool, unlisted: Int) {
    _ = checkConfidence()
    if truncated > 0 {
      log("comd: \(truncated) answers reached the token limit; see --max-new-tokens", .warning)
    }
    if marked > 0 {
      log(
        "comd: \(marked) answers are the student's although it was unsure; they have `fallback` in "
          + "\(out). To ask the teacher again, delete their lines and rerun the command", .warning)
    }
    let teacher = hasFallback ? ", \(fromTeacher) of them the teacher's" : ""
    log(
      "comd: wrote \(images - skipped) answers to \(out)\(teacher); skipped \(skipped) images"
        + (unlisted > 0 ? " and \(unlisted) other files" : ""))
  }
}
