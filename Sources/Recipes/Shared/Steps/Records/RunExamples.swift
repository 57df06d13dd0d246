import ComdCoordinatorRuntime
package import ComdFormats
public import ComdMessages
import ComdPlatform
public import ComdStore

/// Reads a run's instructions, images, answers and scores for display. Works while the coordinator
/// is running.
public final class RunExamples: Sendable {
  private typealias Sources = (store: RunStore, files: FileDigestCache)

  private let folder: RunFolder
  private let sources = Mutex<Sources?>(nil)

  public init(runFolder: String) { folder = RunFolder(path: runFolder) }

  /// The store, opened read-only.
  public var store: RunStore { get throws { try open().store } }

  /// The file that an image was read from, if it is known.
  public func file(of image: Digest) throws -> String? {
    try open().files.path(of: image)
  }

  /// An image of the run as a PNG or JPEG thumbnail.
  ///
  /// - Parameter edge: the maximum length of the longer side in pixels.
  public func image(_ hex: String, edge: Int = 480) throws -> [UInt8]? {
    guard let digest = Digest(hex: hex) else { return nil }
    let (store, files) = try open()
    return try thumbnail(
      files.content(of: digest), name: hex, mapping: store.pixelMapping(), edge: edge)
  }

  /// Opens the run's files lazily, because a new run has none yet.
  private func open() throws -> Sources {
    // The list of images is complete when all have been read.
    if let known = sources.withLock({ $0 }), known.files.isWhole { return known }
    let store = try RunStore(reading: folder.path)
    let new = (store, FileDigestCache(path: folder.fileDigests, blobs: store.blobs))
    sources.withLock { $0 = new }
    return new
  }
}

/// An image file as a small PNG or JPEG file.
///
/// - Parameter edge: the maximum length of the longer side in pixels.
package func thumbnail(
  _ bytes: [UInt8], name: String, mapping: PixelMapping, edge: Int = 320
) throws -> [UInt8] {
  let limits = ExportedImage.Limits(bytes: edge * edge / 2, edge: edge)
  return try ExportedImage(bytes, name: name, mapping: mapping, within: limits).bytes
}

extension RunStore {
  private static let pixelMappingFact = "pixel_mapping"

  /// How the run reads its images.
  package func pixelMapping() throws -> PixelMapping {
    try chosenPixelMapping() ?? .standard
  }

  /// Nil if the run has stored none.
  package func chosenPixelMapping() throws -> PixelMapping? { try value(Self.pixelMappingFact) }

  package func setPixelMapping(_ mapping: PixelMapping) throws {
    try setValue(Self.pixelMappingFact, mapping)
  }
}
