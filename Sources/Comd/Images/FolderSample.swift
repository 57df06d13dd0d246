import ComdBlobStore
import ComdData
import ComdFormats
import ComdMessages
import ComdPlatform
import ComdSettings
import ComdSharedRules
import ComdTask
import Foundation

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
  /// Of a longer file of instructions, only this many records are sampled.
  private static let recordsMax = 20_000

  let folder: String
  /// As `ImageFolder` takes them; likewise `roots`.
  let names: [String]
  var roots: [String] = []

  /// Applies `measure` to the bytes and the name of each readable file, on all cores.
  private func measuring<Value: Sendable>(
    _ measure: @Sendable ([UInt8], String) throws -> Value
  ) -> [(name: String, value: Value)] {
    let images = ImageFolder(folder, roots: roots)
    let values = concurrentMap(names, chunk: 1) { name -> (name: String, value: Value)? in
      let shown = DataURL.matches(name) ? "an image within a record" : name
      guard let bytes = try? Self.content(of: name, in: images) else { return nil }
      return try? (shown, measure(bytes, shown))
    }
    return values.compactMap { $0 }
  }

  private static func content(of name: String, in images: ImageFolder) throws -> [UInt8]? {
    if let bytes = try inlineImage(name) { return bytes }
    let file = try images.file(name)
    guard let size = fileSize(file), size <= fileBytesMax else { return nil }
    return try readFile(file, offset: 0, length: Int(size))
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
  private func blankMajority(_ mapping: PixelMapping) -> (count: Int, description: String)? {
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

  /// A random sample of the images that a file of instructions names. The folder may have many
  /// others, such as depth maps, and the file may name images elsewhere. If it names none, its
  /// questions are asked about those of the folder.
  init(namedIn file: String, folder: String, _ reading: ReadingSettings) {
    var lowest: [(rank: Digest, name: String)] = []
    for result in InstructionFile(file, encoding: reading.encoding).prefix(Self.recordsMax) {
      if case .failure(let problem) = result, !problem.isRecordProblem { break }
      for name in (try? result.get())?.images ?? [] {
        let rank = Digest(hashing: name.utf8)
        let place = lowest.firstIndex { $0.rank >= rank } ?? lowest.count
        if place == Self.size || lowest.dropFirst(place).first?.rank == rank { continue }
        lowest.insert((rank, name), at: place)
        if lowest.count > Self.size { lowest.removeLast() }
      }
    }
    if lowest.isEmpty {
      self.init(of: folder)
    } else {
      self.init(folder: folder, names: lowest.map(\.name), roots: reading.imageRoots)
    }
  }
}
