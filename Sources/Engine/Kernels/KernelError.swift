/// Errors that are caused by files or the machine; a wrong shape is our bug and fails a
/// precondition.
public enum KernelError: Error, Equatable, Sendable, CustomStringConvertible {
  case file(path: String, reason: FileReason)
  /// A library that a `MatMul` backend needs is missing or cannot do what was asked.
  case backendUnavailable(MatMulBackend, reason: String)
  /// `COMD_MATMUL` names no backend.
  case unknownBackend(String)

  public enum FileReason: Equatable, Sendable {
    case notReadable(errorNumber: Int32)
    case notMappable(errorNumber: Int32)
    case tooShort(bytes: Int, needed: Int)
  }

  public var description: String {
    switch self {
    case .file(let path, .notReadable(let number)):
      "\(path): cannot be opened (errno \(number)); check that it exists and is readable"
    case .file(let path, .notMappable(let number)):
      "\(path): cannot be mapped (errno \(number)); check the memory limit (ulimit -v)"
    case .file(let path, .tooShort(let bytes, let needed)):
      "\(path): is truncated (\(bytes) of \(needed) bytes); download it again"
    case .unknownBackend(let name):
      "COMD_MATMUL is '\(name)'; set it to 'native' or 'openblas', or unset it"
    case .backendUnavailable(let backend, let reason):
      "the \(backend.rawValue) matmul backend is not available: \(reason); use 'native'"
    }
  }
}
