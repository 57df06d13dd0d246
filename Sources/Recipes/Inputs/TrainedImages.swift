import ComdBlobStore
import ComdCoordinatorRuntime
package import ComdDomain
import ComdSettings
import ComdStore
import ComdWireFormat
import Foundation

/// The list of the images that a student has been trained on, in its own run and in earlier ones.
///
/// A student knows these images, so no run that continues from it may validate on them. The list is
/// a file in the student's folder, so that a copy has it too. Each line is an image's SHA-256.
package enum TrainedImages {
  package static let fileName = "comd_trained_images.txt"

  static func encode(_ images: Set<Digest>) -> [UInt8] {
    Array(images.sorted().map { $0.hex + "\n" }.joined().utf8)
  }

  /// It is empty for a model without the file.
  ///
  /// - Throws: `PreparationError.model` if the file is damaged.
  package static func read(ofModelAt path: String) throws -> Set<Digest> {
    // A model with another resolution is a folder of links to the original's files.
    let config = URL(filePath: path + "/config.json").resolvingSymlinksInPath()
    let files = [path, config.deletingLastPathComponent().path].map { $0 + "/" + fileName }
    guard let file = files.first(where: { fileSize($0) != nil }) else { return [] }
    let text = try Data(contentsOf: URL(filePath: file), options: .alwaysMapped)
    var images: Set<Digest> = []
    for line in text.split(whereSeparator: "\r\n".utf8.contains) {
      guard let image = Digest(hex: String(decoding: line, as: UTF8.self)) else {
        throw PreparationError.model(
          path: file, what: "a line is not a SHA-256; copy the file from the student's run again")
      }
      images.insert(image)
    }
    return images
  }
}

extension RunSettings {
  /// The images that the student has been trained on before this run.
  func imagesKnownToStudent() throws -> Set<Digest> {
    let paths = classifier?.encoders.map(\.model) ?? [models.student.path]
    return try Set(paths.flatMap(TrainedImages.read))
  }
}

extension RunStore {
  /// The images that a student was trained or fitted on in its own iteration.
  func images(learnedBy student: IterationStudent) throws -> Set<Digest> {
    let plans = try trainings().map(\.plan)
    guard let plan = plans.first(where: { $0.training.iteration == student.iteration }) else {
      let images: [Digest]? = try largeValue(Fact.fittedImages(iteration: student.iteration))
      return Set(images ?? [])
    }
    let samples = try decodeTrainingSamples(blobs.read(plan.dataset)).filter { !$0.isValidation }
    return Set(samples.flatMap { Prompt($0.allParts.map(\.part)).images })
  }
}
