import ComdBasics
import ComdBlobStore
import ComdData
import ComdMessages
import ComdStore
import ComdTaskRules
import Foundation

/// The files of a folder that got no line in a file of predictions.
public struct SkippedFiles: Codable, Equatable, Sendable {
  /// Further images are only counted.
  static let problemsMax = 100

  /// The images that could not be decoded, or got no valid answer.
  public var images = 0
  /// For the first of those, a sentence with the file's path and the reason.
  public var problems: [String] = []
  /// The files that are hidden, unreadable or not images.
  public var otherFiles = 0
}

/// Predicts the images of a folder that a file does not have yet, in memory that does not depend on
/// their number. The answers are written in the order of the names, whatever order they come in.
struct FolderPrediction: Sendable {
  /// An image that has got its prediction, or has failed.
  private struct Outcome: Sendable {
    var name: String
    var result: Result<Prediction, ComdError>
  }

  private enum Completion: Sendable {
    /// An image of the first random sample, whose line is written when its turn comes.
    case sampled(Outcome)
    /// The image at this position among the missing ones, from 0.
    case inOrder(position: Int, Outcome)
  }

  /// Images are started at least this many at a time, so that threads are not woken for each.
  private static let batchSize = 64
  /// At least this many images may be started but not yet written.
  private static let windowMin = 256

  private let folder: String
  private let out: String
  private let names: NameQueue
  private let file: PredictionFile
  private let answered: Int
  let missing: Int
  /// Entries of the folder that are not images.
  let unlisted: Int
  /// Whether the answers end up elsewhere, so that the file is not worth naming.
  var isIntermediate = false
  private let reporter: Reporter

  /// - Parameters:
  ///   - settings: see `PredictionFile`.
  ///   - scratch: a folder for temporary files.
  init(
    of images: ImageInputs, to out: String, settings: [String: String],
    deleted: EarlierPredictions.DeletedImages, scratch: String, _ reporter: Reporter
  ) throws {
    let names = try NameQueue(path: scratch + "/names.sqlite")
    let progress = reporter.progress("listing", unit: "images", total: nil)
    var listed = 0
    var failure = StoreError?.none
    let listing = try ImageListing(folder: images.root, members: images.members) { name in
      do throws(StoreError) { try names.insert(name.text) } catch { failure = error }
      listed += 1
      // Only a large folder takes long enough to need a progress line.
      if listed.isMultiple(of: 1_000) { progress.update(listed) }
      return failure == nil
    }
    if let failure { throw failure }
    for warning in listing.warnings { reporter.warning("\(warning)") }
    var file = try PredictionFile(out, settings: settings)
    answered = try EarlierPredictions.reconcile(
      &file, with: images, unanswered: names, deleted: deleted, reporter)
    if answered > 0 { reporter.info("\(out) already has \(answered) of the images") }
    self.file = file
    folder = images.root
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
    let tally = try await predictInOrder(predictor, after: sample)
    if tally.skipped.images == tally.images, answered == 0 {
      throw ComdError.failed("no image got an answer")
    }
    await predictor.finish()
    conclude(tally, hasFallback: predictor.hasFallback)
    return tally.skipped
  }

  /// - Parameter sample: the other images wait until one of these is answered, or all have failed.
  private func predictInOrder(_ predictor: Predictor, after sample: [String]) async throws -> Tally
  {
    @Sendable func predict(_ name: String, at position: Int) async throws -> Outcome {
      let result = try await predictor.predict(file: folder + "/" + name, at: position)
      return Outcome(name: name, result: result)
    }
    let progress = reporter.progress("predicting", unit: "images", total: missing)
    var tally = Tally(skipped: SkippedFiles(otherFiles: unlisted))
    try await withThrowingTaskGroup(of: Completion.self) { group in
      for name in sample { group.addTask { .sampled(try await predict(name, at: 0)) } }
      var sampled: [String: Outcome] = [:]
      var waitsForSample = !sample.isEmpty
      var lastStarted = ""
      var started = 0
      var window = Self.windowMin
      var unwritten: [Int: Outcome] = [:]
      while true {
        // A cluster's capacity changes as workers come and go.
        if tally.images.isMultiple(of: Self.batchSize) {
          window = max(Self.windowMin, await predictor.model.backend.capacity)
        }
        let room = window - (started - tally.images)
        if !waitsForSample, room >= Self.batchSize {
          for name in try names.names(after: lastStarted, count: room) {
            group.addTask { [position = started, known = sampled[name]] in
              if let known { return .inOrder(position: position, known) }
              return .inOrder(position: position, try await predict(name, at: position))
            }
            lastStarted = name
            started += 1
          }
        }
        switch try await group.next() {
        case nil:
          return
        case .sampled(let outcome):
          sampled[outcome.name] = outcome
          if case .success = outcome.result { waitsForSample = false }
          if sampled.count == Set(sample).count { waitsForSample = false }
        case .inOrder(let position, let outcome):
          unwritten[position] = outcome
          while let next = unwritten.removeValue(forKey: tally.images) {
            if case .success(let prediction) = next.result {
              try file.append(prediction.json(image: next.name, predictor.task))
            }
            tally.add(next.result, reporter)
          }
          progress.update(tally.images + unwritten.count)
        }
      }
    }
    progress.finish(tally.images)
    return tally
  }

  private func conclude(_ tally: Tally, hasFallback: Bool) {
    if tally.truncated > 0 {
      reporter.warning("\(tally.truncated) answers reached the token limit; see --max-new-tokens")
    }
    if let corrections = Corrections(count: tally.corrected, of: tally.fromTeacher) {
      // A fallback is asked as in the student's run, whatever this command's flags are.
      let remedy = hasFallback ? "" : "; for its own answers, pass --no-calibration and a new --out"
      reporter.warning(corrections.sentence + " They are marked `corrected`\(remedy)")
    }
    if tally.marked > 0 {
      reporter.warning(
        "\(tally.marked) answers are the student's although it was unsure; they have `fallback` in "
          + "\(out). A rerun asks again about those for which the teacher was unavailable")
    }
    let teacher = hasFallback ? ", \(tally.fromTeacher) of them the teacher's" : ""
    let answers = tally.images - tally.skipped.images
    var summary =
      isIntermediate
      ? "answered \(counted(answers, "image"))" : "wrote \(counted(answers, "answer")) to \(out)"
    summary += teacher
    if tally.skipped.images > 0 || unlisted > 0 {
      summary += "; skipped \(counted(tally.skipped.images, "image"))"
    }
    if unlisted > 0 { summary += " and \(counted(unlisted, "other file"))" }
    reporter.info(summary)
  }

  private func counted(_ count: Int, _ noun: String) -> String {
    "\(count) \(noun)\(count == 1 ? "" : "s")"
  }
}

private struct Tally {
  var skipped: SkippedFiles
  var images = 0
  var truncated = 0
  var fromTeacher = 0
  var corrected = 0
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
      if prediction.isTruncated { truncated += 1 }
      if prediction.source == .teacher { fromTeacher += 1 }
      if prediction.isCorrected { corrected += 1 }
      if prediction.fallback != nil { marked += 1 }
    }
  }
}
