import ComdBlobStore
import ComdCoordinatorRuntime
import ComdFormats
package import ComdMessages
import ComdPlatform
import ComdSettings
package import ComdStore
import ComdWire
import Foundation

/// The list of the images that a student has been trained on, in its own run and in earlier ones.
///
/// A student knows these images, so no run that continues from it may validate on them. Anyone who
/// has an image could look it up in the list, so a student's folder has only the list's ID. The
/// list is in the run's folder, and in the user's state folder, where a copy of the student finds
/// it. Each line is an image's SHA-256.
package enum TrainedImages {
  /// The file with the ID, in a student's folder.
  package static let idFileName = "comd_student_id.txt"
  /// The list itself, in the folder of a student of 4.0.
  package static let inlineFileName = "comd_trained_images.txt"
  /// The folder of lists, in a run's folder and in the state folder.
  private static let listsName = "trained-images"

  static func encode(_ digests: Set<Digest>) -> [UInt8] {
    Array(digests.sorted().map { $0.hex + "\n" }.joined().utf8)
  }

  /// It is empty for a model that is no student, and for one whose list is on another machine.
  ///
  /// - Throws: `PreparationError.model` if a file is damaged.
  package static func read(ofModelAt path: String) throws -> Set<Digest> {
    var lists = folders(ofModelAt: path).map { $0 + "/" + inlineFileName }
    for folder in folders(ofModelAt: path) {
      // A student is at `RUN/student` or `RUN/students/N`.
      let places = [stateFolder(), folder + "/..", folder + "/../.."]
      for id in try digests(in: folder + "/" + idFileName) {
        lists += places.map { list(id, in: $0) }
      }
    }
    return try Set(lists.flatMap(digests))
  }

  /// Whether a model is a student whose list cannot be found.
  static func isMissing(ofModelAt path: String) throws -> Bool {
    try folders(ofModelAt: path).contains { fileSize($0 + "/" + idFileName) != nil }
      && read(ofModelAt: path).isEmpty
  }

  /// Adds images to a student's list in a run's folder or in the state folder.
  static func add(_ images: Set<Digest>, to id: Digest, in place: String) throws {
    let path = list(id, in: place)
    // Two runs may arrive at the same weights.
    let all = images.union((try? digests(in: path)) ?? [])
    try makeFolder(place + "/" + listsName)
    try Data(encode(all)).write(to: URL(filePath: path), options: .atomic)
  }

  /// Lets copies of a student find its list.
  ///
  /// - Returns: a warning if they will not.
  static func remember(_ images: Set<Digest>, as id: Digest) -> String? {
    do {
      try add(images, to: id, in: stateFolder())
      return nil
    } catch {
      return "the list of the student's training images cannot be saved in \(stateFolder()), so a "
        + "run from a copy of the student may validate on them; set XDG_STATE_HOME to a writable "
        + "folder (\(error))"
    }
  }

  /// Gives a model that was converted or exported a list of its own.
  ///
  /// - Returns: a warning if the list cannot be saved.
  package static func attach(_ images: Set<Digest>, toModelAt folder: String) throws -> String? {
    if images.isEmpty { return nil }
    let id = Digest(hashing: UUID().uuidString.utf8)
    try Data(encode([id])).write(to: URL(filePath: folder + "/" + idFileName))
    return remember(images, as: id)
  }

  /// An adapted model, and one with another image processor, is a folder of links to other folders.
  private static func folders(ofModelAt path: String) -> Set<String> {
    let originals = ["config.json", AdapterConfig.fileName].map { name in
      URL(filePath: path + "/" + name).resolvingSymlinksInPath().deletingLastPathComponent().path
    }
    return Set([path] + originals)
  }

  private static func list(_ id: Digest, in place: String) -> String {
    "\(place)/\(listsName)/\(id.hex).txt"
  }

  /// A missing file has none.
  private static func digests(in file: String) throws -> Set<Digest> {
    guard fileSize(file) != nil else { return [] }
    let text = try Data(contentsOf: URL(filePath: absolutePath(file)), options: .alwaysMapped)
    var digests: Set<Digest> = []
    for line in text.split(whereSeparator: "\r\n".utf8.contains) {
      guard let digest = Digest(hex: String(decoding: line, as: UTF8.self)) else {
        throw PreparationError.model(
          path: file, what: "a line is not a SHA-256; copy the file from the student's run again")
      }
      digests.insert(digest)
    }
    return digests
  }
}

extension RunSettings {
  /// The images that the student has been trained on before this run.
  package func imagesKnownToStudent() throws -> Set<Digest> {
    let paths = classifier?.encoders.map(\.model) ?? [models.student.path]
    return try Set(paths.flatMap(TrainedImages.read))
  }
}

extension RunStore {
  /// The images that a student was trained or fitted on in its own iteration.
  package func images(learnedBy student: IterationStudent) throws -> Set<Digest> {
    let plans = try trainings().map(\.plan)
    guard let plan = plans.first(where: { $0.training.iteration == student.iteration }) else {
      let images: [Digest]? = try largeValue(Fact.fittedImages(iteration: student.iteration))
      return Set(images ?? [])
    }
    return try images(of: plan)
  }

  /// The images of the training runs up to this iteration, including one that has not finished.
  package func images(trainedOnThrough iteration: Int) throws -> Set<Digest> {
    let plans = try trainings().map(\.plan).filter { $0.training.iteration <= iteration }
    return try Set(plans.flatMap(images(of:)))
  }

  private func images(of plan: TrainingPlan) throws -> Set<Digest> {
    let samples = try decodeTrainingSamples(blobs.read(plan.dataset)).filter { !$0.isValidation }
    return Set(samples.flatMap { Prompt($0.allParts.map(\.part)).images })
  }
}
