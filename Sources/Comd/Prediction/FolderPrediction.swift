import BlobStore
import Datasets
import Domain
import Foundation
import JSON
import Store

/// The files of a folder that got no line in a file of predictions.
package struct SkippedFiles: Codable, Equatable, Sendable {
  /// Further images are only counted.
  static let problemsMax = 100

  /// The images that could not be decoded, or got no valid answer.
  package var images = 0
  /// For the first of those, a sentence with the file's path and the reason.
  package var problems: [String] = []
  /// The files that are hidden, unreadable or not images.
  package var otherFiles = 0
}

/// Predicts the images of a folder that a file does not have yet, in memory that does not depend on
/// their number. The answers are written in the order of the names, whatever order they come in.
struct FolderPrediction: Sendable {
  private let folder: String
  private let out: String
  private let names: NameQueue
  private let file: PredictionFile
  private let answered: Int
  let missing: Int
  /// Entries of the folder that are not images.
  let unlisted: Int
  private let reporter: Reporter

  /// - Parameters:
  ///   - settings: see `PredictionFile`.
  ///   - scratch: a folder for temporary files.
  init(
    of folder: String, to out: String, settings: [String: String],
    deleted: EarlierPredictions.DeletedImages, scratch: String, _ reporter: Reporter
  ) throws {
    let names = try NameQueue(path: scratch + "/names.sqlite")
    let progress = reporter.progress("listing", unit: "images", total: nil)
    var (listed, failure) = (0, StoreError?.none)
    let listing = try ImageListing(folder: folder) { name in
      do throws(StoreError) { try names.insert(name.text) } catch { failure = error }
      listed += 1
      progress.update(listed)
      return failure == nil
    }
    if let failure { throw failure }
    for warning in listing.warnings { reporter.warning("\(warning)") }
    var file = try PredictionFile(out, settings: settings)
    answered = try EarlierPredictions.reconcile(
      &file, with: folder, unanswered: names, deleted: deleted, reporter)
    if answered > 0 { reporter.info("\(out) already has \(answered) of the images") }
    self.file = file
    self.folder = folder
    self.out = out
    self.names = names
    self.reporter = reporter
    missing = listed - answered
    unlisted = listing.files - listed
  }

  func sampleOfMissing() throws -> FolderSample {
    FolderSample(folder: folder, names: try names.sample(FolderSample.size))
  }

  /// - Parameter samplesFirst: ask about a few random images until one gets an answer. The first of
  ///   a folder may be alike, or have failed last time, and make a healthy endpoint seem to fail.
  func run(_ predictor: Predictor, samplesFirst: Bool = false) async throws -> SkippedFiles {
    try await predictor.model.prepare()
    let sample = samplesFirst ? try names.sample(10) : []
    let progress = reporter.progress("predicting", unit: "images", total: missing)
    var tally = Tally(skipped: SkippedFiles(otherFiles: unlisted))
    typealias Ended = (name: String, result: Result<Prediction, ComdError>)
    try await withThrowingTaskGroup(of: (Int?, Ended).self) { group in
      for name in sample {
        group.addTask {
          (nil, (name, try await predictor.predict(file: folder + "/" + name, at: 0)))
        }
      }
      var (awaited, sampled) = (sample.count, [String: Ended]())
      // `window` images may be started but not written.
      var (last, started, window, early) = ("", 0, 0, [Int: Ended]())
      while true {
        if tally.images % 64 == 0 { window = max(256, await predictor.model.backend.capacity) }
        // Many at a time, so that threads are not woken for each.
        let room = awaited > 0 ? 0 : window - (started - tally.images)
        for name in room < 64 ? [] : try names.names(after: last, count: room) {
          group.addTask { [started, known = sampled[name]] in
            if let known { return (started, known) }
            return (
              started, (name, try await predictor.predict(file: folder + "/" + name, at: started))
            )
          }
          (last, started) = (name, started + 1)
        }
        guard let (number, ended) = try await group.next() else { return }
        guard let number else {
          sampled[ended.name] = ended
          awaited = (try? ended.result.get()) == nil ? awaited - 1 : 0
          continue
        }
        early[number] = ended
        while let (name, result) = early.removeValue(forKey: tally.images) {
          if case .success(let prediction) = result {
            try file.append(prediction.json(image: name, predictor.task))
          }
          tally.add(result, reporter)
        }
        progress.update(tally.images + early.count)
      }
    }
    progress.finish(tally.images)
    if tally.skipped.images == tally.images, answered == 0 {
      throw ComdError.failed("no image got an answer")
    }
    await predictor.finish()
    conclude(tally, hasFallback: predictor.hasFallback)
    return tally.skipped
  }

  private func conclude(_ tally: Tally, hasFallback: Bool) {
    if tally.truncated > 0 {
      reporter.warning("\(tally.truncated) answers reached the token limit; see --max-new-tokens")
    }
    if tally.marked > 0 {
      reporter.warning(
        "\(tally.marked) answers are the student's although it was unsure; they have `fallback` in "
          + "\(out). To ask the teacher again, delete their lines and rerun the command")
    }
    let teacher = hasFallback ? ", \(tally.fromTeacher) of them the teacher's" : ""
    let skipped = tally.skipped.images
    reporter.info(
      "wrote \(tally.images - skipped) answers to \(out)\(teacher); skipped \(skipped) images"
        + (unlisted > 0 ? " and \(unlisted) other files" : ""))
  }
}

private struct Tally {
  var skipped: SkippedFiles
  var images = 0
  var truncated = 0
  var fromTeacher = 0
  var marked = 0

  mutating func add(_ result: Result<Prediction, ComdError>, _ reporter: Reporter) {
    images += 1
    switch result {
    case .failure(let problem):
      skipped.images += 1
      guard skipped.images <= SkippedFiles.problemsMax else { return }
      skipped.problems.append("\(problem)")
      reporter.warning("skipped \(problem)")
    case .success(let prediction):
      truncated += prediction.isTruncated ? 1 : 0
      fromTeacher += prediction.source == .teacher ? 1 : 0
      marked += prediction.fallback == nil ? 0 : 1
    }
  }
}
