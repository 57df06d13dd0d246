public import ArgumentParser
package import Comd
package import ComdMessages
import ComdPlatform
import ComdSettings
import Foundation

/// Threading and precision options.
package struct ComputeOptions: ParsableArguments {
  @Option(help: "Number of compute threads.")
  package var threads = defaultThreads()
  @Flag(name: .customLong("pin"), help: "Pin each thread to its own CPU core.")
  package var pinsThreads = false
  @Option(
    name: .customLong("precision"),
    help: ArgumentHelp(
      "The precision of matrix multiplication. `auto` chooses the fastest one that is about as "
        + "accurate as f32.",
      valueName: "precision"))
  var requested = RequestedPrecision()

  package init() {}

  package func validate() throws { try require("--threads", threads, in: 1...256) }

  package var options: InferenceOptions {
    var options = InferenceOptions(threads: threads, precision: requested.precision)
    options.pinsThreads = pinsThreads
    return options
  }
}

extension Precision: ExpressibleByArgument {}

/// `--device`, for a command that has no settings of a run.
struct DeviceOption: ParsableArguments {
  @Option(
    name: .customLong("device"),
    help: ArgumentHelp(
      "Where vision-language models run: \(Device.allowed).",
      discussion: "All but cpu use the experimental PyTorch engine. See docs/gpu.md.",
      valueName: "device"))
  var value = Device.cpu
}

extension Device: ExpressibleByArgument {}

/// How a command runs its model.
struct InferenceFlags: ParsableArguments {
  @OptionGroup var computing: ComputeOptions
  @OptionGroup var device: DeviceOption

  func validate() throws {
    if computing.pinsThreads, device.value.usesTorch {
      throw ValidationError("--pin is only for the native engine: omit it, or --device.")
    }
  }

  var options: InferenceOptions {
    var options = computing.options
    options.device = device.value
    return options
  }
}

/// The value of `--precision`.
struct RequestedPrecision {
  /// The precision that the user has chosen, or nil for `auto`.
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
