import CComdShapesModels
import ComdChat
import ComdMessages
import Foundation

/// The inputs of docs/tutorial.md: two models, and images that show one of four kinds of ground.
public enum Tutorial {
  /// The entries that `write` creates in its folder.
  public static let entries = ["teacher", "student", "photos", "new-photos", "labels.csv"]

  /// Writes the same files on every call.
  ///
  /// - Throws: if a file cannot be written.
  public static func write(to folder: String) throws {
    func save(_ bytes: Data, as path: String) throws {
      let url = URL(filePath: folder).appending(path: path)
      try FileManager.default.createDirectory(
        at: url.deletingLastPathComponent(), withIntermediateDirectories: true)
      try bytes.write(to: url)
    }
    for index in 0... {
      guard let file = comd_model_file_at(index)?.pointee else { break }
      try save(Data(bytes: file.bytes, count: file.count), as: String(cString: file.path))
    }
    let template = Data(ChatTemplate.plain.jinja(system: "", placeholder: "<image>").utf8)
    for model in ["teacher", "student"] { try save(template, as: model + "/chat_template.jinja") }

    var random = SeededRandom(seed: 1, "tutorial")
    var labels = "image,label\n"
    for (images, count, split) in [("photos", 600, Split.run), ("new-photos", 100, .evaluation)] {
      for number in 0..<count {
        let scene = Scene.sample(from: split, using: &random)
        let name = String(format: "%03d.png", number)
        try save(Data(scene.drawing().png), as: images + "/" + name)
        if split == .run, number < 120 { labels += "\(name),\(scene.kind.ground)\n" }
      }
    }
    try save(Data(labels.utf8), as: "labels.csv")
  }
}
