public import ComdBasics
import ComdFormats
import ComdKernels
import ComdPlatform
import Foundation

/// A model as the PyTorch engine loads it.
public struct TorchModel: Hashable, Sendable {
  /// `TrainingOptions` of the child.
  struct Training: Hashable, Encodable {
    var rank: Int
    var alpha: Double
    var targetModules: [String]?
    var trainsLora: Bool
    var trainsProjector: Bool
    var gradientCheckpointing: Bool
  }

  /// Where training keeps the output of the frozen vision encoder: `CacheOptions` of the child.
  public struct FeatureCache: Hashable, Encodable, Sendable {
    var folder: String
    var bytesMax: Int64?

    /// - Parameter bytesMax: if nil, a quarter of the free disk space.
    public init(folder: String, bytesMax: Int64?) {
      self.folder = folder
      self.bytesMax = bytesMax
    }
  }

  /// Has a model of transformers and, if it is fine-tuned, a PEFT adapter.
  public let folder: String
  public let precision: Precision
  var training: Training?
  var cache: FeatureCache?
  /// Tells two trainers of one model apart, because each changes the child's copy.
  var trainer: UUID?

  /// - Throws: `TorchError` if the engine cannot do what the model's files or the precision ask
  ///   for, or `FormatError` for an adapter with options other than those of LoRA.
  public init(folder: String, precision: Precision) throws {
    guard [.f32, .bf16].contains(precision) else {
      throw TorchError(.model, "the PyTorch engine has f32 and bf16, but not \(precision)")
    }
    guard access(folder + "/config.json", F_OK) == 0 else {
      throw TorchError(.model, "the PyTorch engine needs a folder with config.json and safetensors")
    }
    // Some options make PEFT import a module that they name.
    _ = try AdapterConfig.find(in: folder)
    if let processor = try? ImageProcessor.find(in: folder),
      processor.pads || processor.trims || processor.pixelMapping != .standard
    {
      throw TorchError(
        .model, "only the native engine pads, trims or maps this model's images: omit --device")
    }
    self.folder = folder
    self.precision = precision
  }
}

/// The model that a child holds.
struct LoadedModel: Sendable {
  struct Parameter: Hashable, Decodable, Sendable {
    var name: String
    var shape: [Int]
    var isProjector: Bool

    var count: Int { shape.reduce(1, *) }
  }

  let model: TorchModel
  /// The trained parameters, in the order of the vectors. There are none for inference.
  let parameters: [Parameter]
  /// (N) each, in memory that is shared with the child.
  let weights: FloatBuffer
  let gradient: FloatBuffer
  /// The version of the weights on the device; nil for those that were loaded.
  var weightsVersion: Int?

  init(_ model: TorchModel, in child: TorchChild, timeout: Duration) throws {
    struct Arguments: Encodable {
      var folder: String
      var precision: Precision
      var training: TorchModel.Training?
      var cache: TorchModel.FeatureCache?
    }
    struct Reply: Decodable {
      struct Memory: Decodable {
        var process: Int
        var descriptor: Int
      }
      var parameters: [Parameter]
      var memory: Memory?
    }
    let arguments = Arguments(
      folder: model.folder, precision: model.precision, training: model.training, cache: model.cache
    )
    let reply: Reply = try child.call("load", arguments, timeout: timeout)
    self.model = model
    parameters = reply.parameters
    let count = parameters.reduce(0) { $0 + $1.count }
    let memory =
      try reply.memory.map {
        try SharedMemory.map("/proc/\($0.process)/fd/\($0.descriptor)", count: 2 * count)
      } ?? FloatBuffer(zeros: 2 * count)
    weights = memory[0..<count]
    gradient = memory[count..<2 * count]
  }
}

/// A mapping of a file in memory, which outlives the process that has created the file.
private final class SharedMemory: @unchecked Sendable {
  private let bytes: UnsafeMutableRawBufferPointer

  private init(_ bytes: UnsafeMutableRawBufferPointer) { self.bytes = bytes }

  deinit { munmap(bytes.baseAddress, bytes.count) }

  /// - Parameter count: the number of f32 values that the file has.
  static func map(_ path: String, count: Int) throws -> FloatBuffer {
    func failure(_ code: Int32) -> TorchError {
      TorchError(.child, "the PyTorch engine's memory cannot be shared: \(FileError(path, code))")
    }
    let descriptor = open(path, O_RDWR | O_CLOEXEC)
    guard descriptor >= 0 else { throw failure(errno) }
    defer { close(descriptor) }
    let size = count * MemoryLayout<Float>.size
    guard lseek(descriptor, 0, SEEK_END) == size else { throw failure(EINVAL) }
    let start = mmap(nil, size, PROT_READ | PROT_WRITE, MAP_SHARED, descriptor, 0)
    guard start != MAP_FAILED else { throw failure(errno) }
    let memory = SharedMemory(UnsafeMutableRawBufferPointer(start: start, count: size))
    guard let values = FloatBuffer(keeping: memory, UnsafeRawBufferPointer(memory.bytes)) else {
      throw failure(EINVAL)
    }
    return values
  }
}
