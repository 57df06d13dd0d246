import ComdMessages
import ComdPlatform
import ComdSettings
import ComdStore
import ComdTask
import ComdTaskRules

@testable import ComdLabeling

/// The predictions about the first images of `TinyInputs`, with an output in memory. The student
/// sees each image's hidden value, but not the teacher's noise.
final class ScriptedFolder: FolderPredictions {
  struct Output: Equatable {
    var answers: [FolderCertification.FinalAnswer]
    var certificates: [Certificate]
  }

  let folder: PredictedFolder
  private let written = Mutex<Output?>(nil)

  var output: Output? { written.withLock { $0 } }

  init(images: Int) {
    var folder = PredictedFolder()
    for image in (0..<images).map(TinyInputs.image) {
      let value = image.hiddenValue
      folder.append(
        content: image.contentID, answer: value >= 0 ? "sand" : "water",
        confidence: Float(min(1, 0.5 + 2 * abs(value)))
      ) { _ in 0 }
    }
    self.folder = folder
  }

  func recipe(_ settings: RunSettings, agreement: Double) -> LabelingRecipe {
    LabelingRecipe(settings, targets: CertificateTargets(agreement: agreement)) { _, _ in self }
  }

  func imageName(at index: Int) -> String { "\(index).png" }

  func writeOutput(
    of certification: FolderCertification, rejected: Set<ContentID>, _ store: RunStore
  ) {
    let answers = (0..<folder.count).map(certification.finalAnswer)
    written.withLock { $0 = Output(answers: answers, certificates: certification.certificates) }
  }
}
