import ComdBlobStore
package import ComdCoordinatorRuntime
package import ComdMessages
import ComdSharedSteps
import ComdStore
package import ComdTaskRules

/// The images of a task's run that has been planned, on a few of which the teacher can be tried.
package struct ImageSample: PreviewSample {
  package let split: TaskSplit
  /// The teacher's identity in requests.
  package let teacher: Digest
  package let budget: Budget
  private let fileDigests: FileDigestCache

  init(_ split: TaskSplit, _ inputs: RunInputs) {
    self.split = split
    teacher = inputs.models.teacher
    budget = Budget(inputs.settings.services, store: inputs.store)
    fileDigests = inputs.preparation.fileDigests
  }

  package func image(_ item: TaskSplit.Item) -> InputImage {
    InputImage(name: item.name, digest: item.digest) { [fileDigests] in
      try fileDigests.content(of: item.digest)
    }
  }
}
