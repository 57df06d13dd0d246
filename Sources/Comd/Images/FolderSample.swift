import ComdDatasets
import ComdExecutors
import ComdFormats
import Foundation
import ComdRecipes
import ComdSettings
import ComdTasks

/// A few images of a folder, which are looked at before any model is asked about them.
///
/// Files that cannot be read are passed over: the command that needs them reports them.
struct FolderSample: Sendable {
  static let size = 64
  /// Fewer blank images are no reason to stop, because they cost next to nothing.
  private static let blankImagesMin = 8
  /// A JPEG is decoded with at least this many pixels on each side, so that small print shows.
  private static let decodedSide = 512
  private static let fileBytesMax = 512 << 20

  let folder: String
  let names: [String]

  /// Applies `measure` to the bytes and the name of each readable file, on all cores.
  private func measuring<Value: Sendable>(
    _ measure: @Sendable ([UInt8], String) throws -> Value
  ) -> [(name: String, value: Value)] {
    let values = concurrentMap(names, chunk: 1) { name -> Value? in
      let file = URL(filePath: folder + "/" + name)
      guard
        let size = try? file.resolvingSymlinksInPath().resourceValues(forKeys: [.fileSizeKey])
          .fileSize, size <= Self.fileBytesMax
      else { return nil }
      return try? measure([UInt8](Data(contentsOf: file)), name)
    }
    return zip(names, values).compactMap { name, value in value.map { (name, $0) } }
  }

  func profiles() -> [(name: String, value: PixelProfile)] {
    measuring { try PixelProfile($0, name: $1) }
  }

  /// Checks that most images show something, as the models would see them.
  ///
  /// - Throws: `SettingsError` if they do not.
  func requireContent(_ mapping: PixelMapping, _ reporter: Reporter) throws {
    guard let blank = blankMajority(mapping) else { return }
    guard blank.count >= Self.blankImagesMin else { return reporter.warning(blank.description) }
    throw SettingsError(
      key: "",
      """
      \(blank.description), so the teacher is not asked about them. Check the files; for images \
      with 16 bits or an alpha channel, see \(key: "task.pixel_range") and \(key: "task.alpha"). \
      If they are meant to be blank, pass \(key: "task.allow_blank_images")
      """)
  }

  /// Nil unless more than half of the readable images are blank.
  func blankMajority(_ mapping: PixelMapping) -> (count: Int, description: String)? {
    let fills = measuring { bytes, name in
      ImageFill(
        try Image.decode(bytes, name: name, mapping: mapping, downTo: Self.decodedSide).image)
    }
    let blank = ImageFill.blankIndices(in: fills.map(\.value)).map { fills[$0].name }
    guard 2 * blank.count > fills.count, let example = blank.min() else { return nil }
    let description =
      "\(blank.count) of \(fills.count) sampled images in \(folder) are blank (all their pixels "
      + "have one color), such as \(example)"
    return (blank.count, description)
  }
}

extension FolderSample {
  /// A random sample that depends only on the names in the folder, so that every command measures
  /// the same mapping.
  init(of folder: String, members: Set<FileName>? = nil) {
    let names = try? ImageListing.sample(Self.size, of: folder, members: members, seed: 0).names
    self.init(folder: folder, names: names ?? [])
  }

  /// The first images that are listed, for a folder that would otherwise not be listed at all.
  init(firstOf folder: String) {
    var names: [String] = []
    _ = try? ImageListing(folder: folder) { name in
      names.append(name.text)
      return names.count < Self.size
    }
    self.init(folder: folder, names: names)
  }
}
