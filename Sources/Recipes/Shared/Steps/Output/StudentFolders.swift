package import ComdBlobStore
import ComdCoordinatorRuntime
import ComdData
package import ComdMessages
import ComdSettings
import ComdStore
import Foundation
import Logging

/// Writes the best student of a finished run, or the last, to `student`, and every other to its
/// iteration's folder. That of the best is a link.
package struct StudentFolders {
  private let inputs: RunInputs
  private let keepsEdits: Bool

  private var store: RunStore { inputs.store }
  private var folder: RunFolder { inputs.preparation.folder }

  /// - Parameter keepsEdits: the run had finished before, so the user may have edited its students.
  package init(_ inputs: RunInputs, keepsEdits: Bool) {
    self.inputs = inputs
    self.keepsEdits = keepsEdits
  }

  /// - Parameter files: further files for `student`, by name.
  /// - Throws: `BlobError.taken` if a target folder of a first save contains the user's files.
  package func save(adding files: [String: [UInt8]]) throws {
    let best = try store.savedStudent(validation: inputs.validationIndex)
    let template = try store.chatTemplate().map { ["chat_template.jinja": Array($0.utf8)] } ?? [:]
    var trainedOn = try inputs.settings.imagesKnownToStudent()
    for student in try store.students() {
      trainedOn.formUnion(try store.images(learnedBy: student))
      var ownFiles = template
      if !trainedOn.isEmpty {
        try TrainedImages.add(trainedOn, to: student.model, in: folder.path)
        if let warning = TrainedImages.remember(trainedOn, as: student.model), student == best {
          inputs.log.warning("\(warning)")
        }
        ownFiles[TrainedImages.idFileName] = TrainedImages.encode([student.model])
      }
      let published = try store.publishedManifest(
        of: student.model, from: inputs.settings.models.student)
      // An external trainer may copy the files of the student that it starts from.
      let inherited = [TrainedImages.inlineFileName, ModelCard.fileName]
      let kept = published.files.filter { !inherited.contains($0.path) }
      let manifest = try store.adding(ownFiles, to: ModelManifest(files: kept))
      let place = folder.student(iteration: student.iteration)
      guard student == best else {
        try save(manifest, at: place)
        continue
      }
      try save(store.adding(files, to: manifest), at: folder.student)
      try makeFolder(folder.path + "/students")
      if symlink("../student", place) != 0, errno != EEXIST { try save(manifest, at: place) }
    }
  }

  private func save(_ manifest: ModelManifest, at place: String) throws {
    do {
      try store.blobs.materialize(manifest, at: place)
      if unlink(place + "/" + TrainedImages.inlineFileName) == 0 {
        inputs.log.notice("the list of training images has moved out of \(place)")
      }
    } catch {
      guard keepsEdits, case BlobError.taken(let path) = error else { throw error }
      inputs.log.warning(
        "\(path) has been changed and is kept; to restore it, move it away and rerun the command")
    }
  }
}

extension RunStore {
  /// The list of a stored model's files.
  package func manifest(of model: Digest) throws -> ModelManifest {
    try ModelManifest(parsing: blobs.read(model))
  }

  /// Stores files, and returns the manifest of a model that has them too.
  ///
  /// - Parameter files: their contents, by name. They replace files of the same name.
  package func adding(_ files: [String: [UInt8]], to manifest: ModelManifest) throws
    -> ModelManifest
  {
    let added = try files.map { name, bytes in
      ModelManifest.File(path: name, size: Int64(bytes.count), sha256: try blobs.put(bytes))
    }
    return try ModelManifest(files: manifest.files.filter { files[$0.path] == nil } + added)
  }

  /// The student that a run saves: the best iteration's, or else the last.
  ///
  /// - Parameter validation: the index of the evaluation set that selects the best iteration.
  func savedStudent(validation: Int) throws -> IterationStudent? {
    let students = try students()
    guard let best = try validationHistory(on: validation).bestIteration else {
      return students.last
    }
    return students.last { $0.iteration <= best }
  }

  /// The chat template that the student was fine-tuned with; nil with an external trainer.
  package func chatTemplate() throws -> String? { try fact(Fact.chatTemplate) }
}
