import ComdBlobStore
import ComdSettings
import ComdStore
import ComdTransformer

/// Why an operation failed. Each message says what happened, where, and what to do.
public enum ComdError: Error, Hashable, Sendable, CustomStringConvertible {
  /// An option, a config file or a path cannot be used as it is.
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
    }
  }

  /// Classifies an error of the modules below the library.
  package init(_ error: any Error) {
    switch error {
    case let error as ComdError: self = error
    case is InputError, is SettingsError, BlobError.taken, StoreError.blob(.taken),
      StoreError.notPlainFile:
      self = .invalidInput("\(error)")
    case is CancellationError: self = .stopped("stopped")
    default: self = .failed("\(error)")
    }
  }

  /// Classifies an error, and words it for a caller of the public API.
  init(forLibrary error: any Error) {
    switch ComdError(error) {
    case .invalidInput(let message): self = .invalidInput(LibraryWording.translate(message))
    case .unanswered(let message): self = .unanswered(LibraryWording.translate(message))
    case .stopped(let message): self = .stopped(LibraryWording.translate(message))
    case .failed(let message): self = .failed(LibraryWording.translate(message))
    }
  }
}
