import ComdBlobStore
import ComdMessages
import ComdTaskRules
public import Foundation

/// A student in memory, which answers the task that it was trained for.
///
///     let student = try await Student.load("runs/first/student")
///     let prediction = try await student.predict(imageAt: "photo.jpg")
///
/// Its answers are those of `comd predict`. Concurrent calls are batched.
public struct Student: Sendable {
  private let predictor: Predictor

  /// The prompt that is asked about every image.
  public var prompt: String { predictor.task.prompt }
  /// The allowed answers; nil for free text or JSON.
  public var choices: [String]? { predictor.task.choices?.names }

  /// Loads the weights, after downloading them if they are on the Hub and not in its cache.
  ///
  /// - Parameters:
  ///   - model: the folder `student` of a run with a prompt, or its Hugging Face Hub ID.
  ///   - fallback: the teacher that answers where the student is unsure.
  ///   - onEvent: also receives the warnings of later predictions.
  /// - Throws: `invalidInput` if the model is not a task's student, `failed` if it is corrupt or
  ///   does not fit in memory.
  public static func load(
    _ model: String, options: InferenceOptions = InferenceOptions(), fallback: Fallback? = nil,
    onEvent: @escaping EventHandler = { _ in }
  ) async throws(ComdError) -> Student {
    let reporter = Reporter(onEvent)
    return try await libraryCall {
      try await onOwnThread {
        let plan = try PredictionPlan(
          student: model, options: options, fallback: fallback, reporter)
        return Student(predictor: try plan.predictor(on: plan.load()))
      }
    }
  }

  /// Answers the task for an image file.
  ///
  /// - Throws: `unanswered` if the file is missing or cannot be decoded.
  public func predict(imageAt path: String) async throws(ComdError) -> Prediction {
    try await libraryCall { try await predictor.predict(file: path).get() }
  }

  /// Answers the task for an encoded image, such as the content of a JPEG file.
  ///
  /// - Throws: `unanswered` if it cannot be decoded.
  public func predict(image data: Data) async throws(ComdError) -> Prediction {
    let image = InputImage([UInt8](data), name: "the image")
    return try await libraryCall { try await predictor.predict(image).get() }
  }

  /// Answers the task for many image files, in batches.
  ///
  /// - Returns: one result for each path, in the same order. A failure is `unanswered`.
  /// - Throws: an error that concerns all images.
  public func predict(imagesAt paths: [String]) async throws(ComdError)
    -> [Result<Prediction, ComdError>]
  {
    try await libraryCall {
      try await predictor.reporter.map(paths, "predicting", unit: "images") { path in
        try await predictor.predict(file: path).mapError { ComdError($0) }
      }
    }
  }
}
