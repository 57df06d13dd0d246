import ComdCoordinatorRuntime
import ComdFormats
import ComdMessages
import ComdSharedSteps
package import ComdTransformer
import Foundation

/// The model card of a checkpoint or an adapter that is exported from a run.
package struct ExportedCard {
  /// What the card says before its section on usage.
  private let description: String
  private let processor: ImageProcessor?
  private let seesImages: Bool

  /// The card of a saved student that is stored in another way; nil if the student has none.
  package init?(_ model: Model, ofStudentAt folder: String) {
    self.init(
      ofStudentAt: folder, processor: model.imageProcessor, seesImages: model.imageProcessor != nil)
  }

  /// - Parameter processor: nil if the model has none, or one that only `transformers` reads.
  init?(ofStudentAt folder: String, processor: ImageProcessor?, seesImages: Bool) {
    guard let description = ModelCard.description(ofStudentAt: folder) else { return nil }
    self.description = description
    self.processor = processor
    self.seesImages = seesImages
  }

  /// The card of a model that no verdict is about.
  ///
  /// - Parameters:
  ///   - base: the model that the run started from, as the user names it; nil if it is unknown.
  ///   - progress: how far the training has got.
  package init(_ model: Model, base: String?, progress: String) {
    let name = base.map { hubName($0)?.repository ?? lastPart(of: $0) }
    processor = model.imageProcessor
    seesImages = model.imageProcessor != nil
    let tag = ModelCard.pipelineTag(seesImages: seesImages)
    description = """
      \(ModelCard.header("A checkpoint of a student", pipelineTag: tag))

      Exported from a distillation run\(name.map { " of \(Markdown.code($0))" } ?? "") at \
      \(progress). No evaluation comes with it. The licenses of its base model, its teacher and \
      its training data apply.


      """
  }

  /// Writes the card beside the model's files, unless the user has one there.
  package func save(in folder: String, isAdapter: Bool, _ reporter: Reporter) throws {
    let path = folder + "/" + ModelCard.fileName
    var status = stat()
    if lstat(path, &status) == 0 {
      return reporter.warning("\(path) already exists, so it is kept in place of a model card")
    }
    let usage = ModelCard.usage(
      isAdapter ? .adapter : .merged, seesImages: seesImages, processor: processor)
    try write(Data((description + usage).utf8), toFile: path)
  }
}
