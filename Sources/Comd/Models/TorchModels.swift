package import ComdBackends
import ComdBasics
import ComdBlobStore
import ComdFormats
import ComdKernels
package import ComdMessages
import ComdPlatform
import ComdSettings
import ComdSharedSteps
import ComdTransformer
import Foundation

// What the commands need to run a model in the PyTorch engine, in place of the native one.

extension Device {
  /// Whether the PyTorch engine runs this model. Only the native engine has classifiers.
  package func usesTorch(forModelAt path: String) -> Bool {
    usesTorch && (try? ModelConfig(folder: path))?.classifier == nil
  }

  /// The device of each of a machine's workers. Each GPU has at most one.
  ///
  /// - Throws: `invalidInput` if several workers would share a GPU.
  func assigned(toWorkers count: Int) throws -> [Device] {
    switch self {
    case .cuda(index: nil): return (0..<count).map { .cuda(index: $0) }
    case .cuda where count > 1:
      throw ComdError.invalidInput(
        "\(self) takes one worker: omit --workers, or pass --device cuda")
    case .cpu, .torchCPU, .cuda: return Array(repeating: self, count: count)
    }
  }
}

extension InferenceOptions {
  /// Starts the PyTorch engine on `device`, and loads a model. It blocks.
  package func torchBackend(_ path: String, _ precision: Precision, _ reporter: Reporter) throws
    -> TorchBackend
  {
    try requireValid()
    reporter.info(TorchEngine.experimentalNotice)
    let engine = try TorchEngine(
      on: device, threads: threads, variables: pythonEnvironment(), onNotice: reporter.warning)
    do {
      let backend = TorchBackend(try TorchModel(folder: path, precision: precision), on: engine)
      try backend.load()
      return backend
    } catch {
      engine.close()
      throw naming(model: path, in: error)
    }
  }
}

/// Loads a vision-language model in the engine of a device. It blocks.
func loadBackend(
  _ path: String, _ precision: Precision, on compute: Compute, _ device: Device,
  _ reporter: Reporter
) throws -> any Backend {
  guard device.usesTorch else { return try LocalBackend(loading: path, precision, on: compute) }
  return try InferenceOptions(threads: compute.threads, device: device)
    .torchBackend(path, precision, reporter)
}

/// Adds a model's name to an error that is about it.
func naming(model: String, in error: any Error) -> any Error {
  guard let error = error as? TorchError, error.kind == .model else { return error }
  return ComdError.invalidInput("\(model) cannot be used: \(error)")
}

/// The files of a model that workers need, and that make up its identity.
func modelFiles(at path: String, on device: Device) throws -> [String] {
  try device.usesTorch(forModelAt: path) ? externalFiles(path) : ModelFiles(path).paths
}

/// The `model_type` of a model of any family.
func declaredModelType(ofModelAt path: String) -> String? {
  guard case .string(let type)? = (try? json(at: path + "/config.json"))?["model_type"] else {
    return nil
  }
  return type
}

/// Writes `processor_config.json` with what transformers needs beside a new image processor.
///
/// It omits the settings of the old one, which would take precedence. Many models name the class of
/// their processor only among those.
func copyProcessorSettings(from source: String, to folder: String) throws {
  let name = "/processor_config.json"
  var kept: [(String, JSONValue)] = []
  if case .object(let members)? = try json(at: source + name) {
    kept = members.filter { $0.name != "image_processor" }.map { ($0.name, $0.value) }
  }
  if !kept.contains(where: { $0.0 == "processor_class" }),
    let processorClass = try json(at: source + "/preprocessor_config.json")?["processor_class"]
  {
    kept.append(("processor_class", processorClass))
  }
  let text = Data(JSONValue.members(kept).encoded(indented: true))
  // Its date is a part of the model's identity.
  if FileManager.default.contents(atPath: folder + name) != text {
    try write(text, toFile: folder + name)
  }
}

/// Nil if there is no such file.
private func json(at path: String) throws -> JSONValue? {
  guard let size = fileSize(path) else { return nil }
  guard size <= 16 << 20 else {
    throw ComdError.invalidInput("\(path) exceeds the limit of 16 MiB: is it the right file?")
  }
  return try JSONParser.parse(readFile(path, offset: 0, length: Int(size)), .strict)
}
