/// Why the PyTorch engine has not done its work. The message says what to do.
public struct TorchError: Error, CustomStringConvertible {
  /// The raw values are those of `python/comd/_engine/errors.py`.
  public enum Kind: String, Sendable {
    /// This machine lacks a package or a working device, or cannot read or write a file.
    case setup
    /// The model would fail on every machine.
    case model
    case memory
    /// The child has not got an image's file.
    case image
    /// The child has crashed, hung or raised an unexpected exception. A new one may succeed.
    case child
  }

  public var kind: Kind
  public var description: String

  init(_ kind: Kind, _ description: String) {
    self.kind = kind
    self.description = description
  }
}
