import ComdFormats
import ComdSharedRules
import ComdTaskRules
import Foundation

extension PredictionPlan.Request {
  /// How the images are read: as in the earlier calls for the same output, or else as in the
  /// student's run, or else as a sample of the folder suggests. Options override each of these.
  ///
  /// - Parameter path: of a local model. A student without a task has no card.
  func pixelMapping(for card: TaskCard?, ofModelAt path: String?) -> PixelMapping {
    let known =
      files.flatMap { PixelMapping(ofPredictions: $0.out) } ?? card?.pixelMapping
      ?? path.flatMap(PixelMapping.init(ofStudentAt:))
    if let known { return imageOptions.applied(to: known) }
    let profiles = files.map {
      FolderSample(of: $0.images.root, members: $0.images.members).profiles().map(\.value)
    }
    return imageOptions.applied(to: PixelMapping(fitting: profiles ?? []))
  }
}

extension PixelMapping {
  private static let rangeKey = "--pixel-range"
  private static let alphaKey = "--alpha"

  /// For the settings beside a file of predictions. The standard mapping has none, so that the
  /// files of earlier versions can be continued.
  var predictionSettings: [String: String] {
    self == .standard ? [:] : [Self.rangeKey: range.description, Self.alphaKey: alpha.rawValue]
  }

  /// The mapping that a model has been trained with; nil if that is the standard one.
  init?(ofStudentAt path: String) {
    let ofCard = try? TaskCard.read(inModel: path)?.card.pixelMapping
    guard let own = ofCard ?? (try? ImageProcessor.find(in: path))?.pixelMapping, own != .standard
    else { return nil }
    self = own
  }

  /// The mapping of the predictions in a file; nil if it has none yet.
  fileprivate init?(ofPredictions path: String) {
    var status = stat()
    guard stat(path, &status) == 0, status.st_size > 0,
      (try? requireRegularOrAbsent("--out", path + ".settings")) != nil,
      let text = FileManager.default.contents(atPath: path + ".settings"),
      let settings = try? JSONDecoder().decode([String: String].self, from: text)
    else { return nil }
    self.init(
      range: settings[Self.rangeKey].flatMap { PixelRange($0) } ?? .full,
      alpha: settings[Self.alphaKey].flatMap { Alpha(rawValue: $0) } ?? .blend)
  }
}
