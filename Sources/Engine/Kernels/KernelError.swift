/// Errors that are caused by the machine; a wrong shape is our bug and fails a precondition.
public enum KernelError: Error, Equatable, Sendable, CustomStringConvertible {
  /// A library that a `MatMul` backend needs is missing or cannot do what was asked.
  case backendUnavailable(MatMulBackend, reason: String)
  /// `COMD_MATMUL` names no backend.
  case unknownBackend(String)

  public var description: String {
    switch self {
    case .unknownBackend(let name):
      "COMD_MATMUL is '\(name)'; set it to 'native' or 'openblas', or unset it"
    case .backendUnavailable(let backend, let reason):
      "the \(backend.rawValue) matmul backend is not available: \(reason); use 'native'"
    }
  }
}
