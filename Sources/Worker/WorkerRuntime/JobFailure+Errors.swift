import ComdBackends
import ComdBlobStore
import ComdFormats
import ComdMessages
import ComdTransformer

extension JobFailure {
  /// Classifies the error of a job or training run for the coordinator, mainly by whether other
  /// workers would fail in the same way.
  ///
  /// - Parameter model: the model that the job or training run uses.
  init(_ error: any Error, model: Digest) {
    switch error {
    case let failure as JobFailure: self = failure
    case InputError.tooLong(let positions, let limit):
      self = .promptTooLong(tokens: positions, limit: limit)
    case InputError.overMemory, is MemoryShortage: self = .outOfMemory("\(error)")
    case BlobTransferError.refused(let digest, let reason):
      self = .blobUnavailable(digest, "\(reason)")
    case BlobTransferError.manifest: self = .modelUnusable(model, "\(error)")
    case let error as TorchError:
      switch error.kind {
      case .model: self = .modelUnusable(model, error.description)
      case .memory: self = .outOfMemory(error.description)
      case .setup, .image, .child: self = .machineFault(error.description)
      }
    case let error as FormatError:
      // A file that one machine cannot read may be intact on another.
      if case .unreadable = error.problem {
        self = .machineFault("\(error)")
      } else {
        self = .modelUnusable(model, "\(error)")
      }
    case is InputError, is PromptEncoder.Mismatch, is NotFinite, is TrainingStateError,
      is ManifestError:
      self = .modelUnusable(model, "\(error)")
    default: self = .machineFault("\(error)")
    }
  }
}
