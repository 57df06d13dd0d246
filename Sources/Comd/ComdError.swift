import ComdBlobStore
public import ComdSettings
import ComdStore
import ComdTransformer

/// Why an operation failed. Each message says what happened, where, and what to do.
public enum ComdError: Error, Hashable, Sendable, CustomStringConvertible {
  /// Options or a config file have invalid values. Each problem has the key of its setting.
  case invalidSettings(SettingsError)
  /// Any other argument, such as a path or a model, cannot be used as it is.
  case invalidInput(String)
  /// One image got no answer, for example because it is corrupt. Other images are not affected.
  case unanswered(String)
  /// The task was cancelled, or an operator stopped the run. The same call resumes it.
  case stopped(String)
  /// Anything else, such as an unsupported model, a full disk or a rejected API key.
  case failed(String)

  public var description: String {
    switch self {
    case .invalidInput(let message), .unanswered(let message), .stopped(let message),
      .failed(let message):
      message
    case .invalidSettings(let error): error.text(.swift)
    }
  }

  /// Classifies an error of the modules below the library.
  package init(_ error: any Error) {
    switch error {
    case let error as ComdError: self = error
    case let error as SettingsError: self = .invalidSettings(error)
    case is InputError, BlobError.taken, StoreError.blob(.taken),
      StoreError.notPlainFile:
      self = .invalidInput("\(error)")
    case is CancellationError: self = .stopped("stopped")
    default: self = .failed("\(error)")
    }
  }
}
