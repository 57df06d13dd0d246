public import ArgumentParser
import Comd
package import Domain
import Executors
import Foundation
package import Kernels
import Settings
package import Transformer

/// Threading and precision options.
package struct ComputeOptions: ParsableArguments {
  @Option(help: "Number of compute threads.")
  package var threads = availableProcessors()
  @Flag(name: .customLong("pin"), help: "Pin each thread to its own CPU core.")
  package var pinsThreads = false
  @Option(
    name: .customLong("precision"),
    help: ArgumentHelp(
      "The precision of matrix multiplication; auto is the fastest that costs no accuracy.",
      valueName: "precision"))
  var requested = RequestedPrecision()

  /// For benchmarks and parity checks, where auto means f32.
  package var precision: Precision { requested.precision ?? .f32 }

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
        throw ComdError.invalidInput("--precision \(precision.rawValue) is for generation only")
      }
    }
  }

  var options: InferenceOptions {
    var options = InferenceOptions(threads: threads, precision: requested.precision)
    options.pinsThreads = pinsThreads
    return options
  }

  /// Loads a model for a benchmark or a parity check.
  package func generating(_ model: ModelOptions) throws -> (model: Model, compute: Compute) {
    let compute = try Compute(threads: threads, isPinned: pinsThreads)
    return (try Model.load(model.path, for: .generation(precision, on: compute)), compute)
  }
}

extension Precision: ExpressibleByArgument {}

/// The value of `--precision`.
struct RequestedPrecision {
  /// Nil for auto.
  var precision: Precision?
}

extension RequestedPrecision: ExpressibleByArgument {
  static let allValueStrings = [ModelSettings.defaultPrecisionName] + Precision.allValueStrings

  init?(argument: String) {
    guard Self.allValueStrings.contains(argument) else { return nil }
    precision = Precision(rawValue: argument)
  }

  var defaultValueDescription: String { precision?.rawValue ?? ModelSettings.defaultPrecisionName }
}

/// Options for commands that take one model.
package struct ModelOptions: ParsableArguments {
  @Option(help: "A Hugging Face folder, a PEFT adapter, a GGUF file, or a Hugging Face Hub ID.")
  package var model: String

  /// The model's local path; downloads it from the Hub if necessary.
  package var path: String { get throws { try ModelSource.path(of: model, terminal) } }

  package init() {}

  package func validate() throws { try requireModel("--model", model) }
}
