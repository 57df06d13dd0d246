/// Where vision-language models run, and with which engine.
public enum Device: Hashable, Sendable, LosslessStringConvertible {
  /// The native engine, which needs no Python.
  case cpu
  /// The PyTorch engine on the CPU.
  case torchCPU
  /// The PyTorch engine on a GPU. Without an index, a run takes all visible GPUs, and any other
  /// command the first.
  case cuda(index: Int? = nil)

  /// The spellings, for error messages.
  public static let allowed = "cpu, torch-cpu, cuda, or cuda:N for one GPU"

  /// The PyTorch engine reduces an image with a longer side: `SIDE_MAX` in its `images.py`.
  public static let torchImageSideMax = 2_048

  /// Parses `cpu`, `torch-cpu`, `cuda` or `cuda:N`.
  public init?(_ text: String) {
    if let device = [Self.cpu, .torchCPU, .cuda()].first(where: { $0.description == text }) {
      self = device
    } else if let index = Int(text.dropFirst("cuda:".count)), (0..<256).contains(index),
      text == Self.cuda(index: index).description
    {
      self = .cuda(index: index)
    } else {
      return nil
    }
  }

  public var description: String {
    switch self {
    case .cpu: "cpu"
    case .torchCPU: "torch-cpu"
    case .cuda(let index): "cuda" + (index.map { ":\($0)" } ?? "")
    }
  }

  public var usesTorch: Bool { self != .cpu }

  /// The most requests that the PyTorch engine answers together.
  public var torchBatchSize: Int { self == .torchCPU ? 16 : 64 }

  /// What `precision: auto` means for the PyTorch engine. A GPU without bf16 falls back to f32.
  public var torchPrecision: Precision { self == .torchCPU ? .f32 : .bf16 }
}
