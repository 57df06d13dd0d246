import ComdFormats
import Foundation
import ComdKernels

/// The checkpoint of a training run.
struct TrainingState {
  var step: Int
  var parameters: FloatBuffer
  var firstMoments: FloatBuffer
  var secondMoments: FloatBuffer

  /// Writes the checkpoint atomically, through a temporary file.
  func write(_ path: String) throws(FormatError) {
    let vectors = [
      "parameters": parameters, "first_moments": firstMoments, "second_moments": secondMoments,
      "step": FloatBuffer([Float(step)]),
    ]
    let shapes = vectors.map { TensorShape(name: $0.key, shape: [$0.value.count]) }
    try writeSafetensors(shapes.sorted { $0.name < $1.name }, precision: .f32, to: path) {
      name, range, values in
      guard let vector = vectors[name] else { return }
      for (position, index) in range.enumerated() { values[position] = vector[index] }
    }
  }

  /// The state at `path`, or nil when there is none.
  ///
  /// - Throws: `FormatError` if the file is corrupt or its vectors have the wrong length.
  static func read(_ path: String, count: Int) throws(FormatError) -> TrainingState? {
    guard FileManager.default.fileExists(atPath: path) else { return nil }
    let store = try TensorStore(safetensors: path)
    func vector(_ name: String) throws(FormatError) -> FloatBuffer {
      let shape = try store.shape(of: name)
      guard shape == [count] else {
        throw FormatError(
          file: path, subject: "tensor \(name)", problem: .wrongShape(found: shape),
          expected: "[\(count)]", remedy: "remove the file to restart this training run")
      }
      return FloatBuffer(try store.floats(name))
    }
    let step = try store.floats("step").first ?? 0
    return TrainingState(
      step: Int(step), parameters: try vector("parameters"),
      firstMoments: try vector("first_moments"), secondMoments: try vector("second_moments"))
  }
}
