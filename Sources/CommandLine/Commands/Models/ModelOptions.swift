public import ArgumentParser
package import Domain
import Executors
import Foundation
package import Kernels
package import Transformer

/// Threading and precision options.
package struct ComputeOptions: ParsableArguments {
  @Option(help: "Number of compute threads.")
  package var threads = availableProcessors()
  @Flag(name: .customLong("pin"), help: "Pin each thread to its own CPU core.")
  package var pinsThreads = false
  @Option(help: "The precision of matrix multiplication.")
  package var precision = Precision.f32

  package init() {}

  package func validate() throws { try require("--threads", threads, in: 1...256) }

  /// For work that cannot be done in int8.
  package func compute() throws -> Compute {
    _ = try matmulFormat
    return try Compute(threads: threads, isPinned: pinsThreads)
  }

  /// For work that cannot be done in int8.
  package var matmulFormat: FloatFormat {
    get throws {
      switch precision {
      case .f32: .f32
      case .bf16: .bf16
      case .int8, .w8a8:
        throw CommandError.usage("--precision \(precision.rawValue) is for generation only")
      }
    }
  }

  /// Loads a model for inference.
  package func generating(_ model: ModelOptions) throws -> (model: Model, compute: Compute) {
    let compute = try Compute(threads: threads, isPinned: pinsThreads)
    return (try Model.load(model.path, for: .generation(precision, on: compute)), compute)
  }
}

extension Precision: ExpressibleByArgument {}

/// Options for commands that take one model.
package struct ModelOptions: ParsableArguments {
  @Option(help: "A Hugging Face folder, a PEFT adapter, a GGUF file, or a Hugging Face Hub ID.")
  package var model: String

  /// The model's local path; downloads it from the Hub if necessary.
  package var path: String { get throws { try modelPath(model) } }

  package init() {}

  package func validate() throws { try requireModel("--model", model) }
}
