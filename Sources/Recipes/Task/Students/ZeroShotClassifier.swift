import ComdBasics
import ComdFormats
import ComdKernels
package import ComdMessages
import ComdPlatform
package import ComdSettings
package import ComdSharedSteps
import ComdTaskRules
import ComdTransformer

/// Classifies a few images by the class names alone, in this process. A preview uses it, because it
/// has no workers to compute features.
package struct ZeroShotClassifier {
  private let model: Model
  private let encoder: PooledEncoder
  private let heads: ClassHeads
  private let names: ClassNames
  private let descriptions: [String: String]

  /// Loads the first encoder that has a text tower. It blocks.
  ///
  /// - Returns: nil unless the student is a classifier with such an encoder.
  package init?(_ settings: RunSettings, fetch: DistillationProgram.FetchEncoder) throws {
    guard let task = settings.task, let heads = task.definition.heads,
      let named = settings.classifier?.encoders.first(where: \.hasTextTower)
    else { return nil }
    let folder = try fetch(named)
    let config = try ClassifierConfig(named)
    guard let tower = try TextTowerConfig.find(in: folder), let columns = config.pooledRange,
      tower.embeddingSize == columns.count
    else { return nil }
    let compute = try Compute(threads: defaultThreads())
    let embeddings = try TextTower(tower, folder: folder, on: compute)
      .embeddings(of: heads.captions(describedAs: task.descriptions))
    self.heads = heads
    descriptions = task.descriptions
    names = ClassNames(embeddings: embeddings, columns: columns)
    model = try Model.classifier(config, from: folder, heads: nil, pixelMapping: task.pixelMapping)
    encoder = PooledEncoder(model, on: compute)
  }

  /// See `SecondOpinion.Answers.names`.
  package func classes(of image: InputImage) throws -> [Int?] {
    let input = try model.classifierInput(image.read(), name: image.name)
    let features = encoder.features(of: [input])[0]
    return heads.zeroShotClasses(of: features, by: names, describedAs: descriptions)
  }
}

extension ClassifierSettings.Encoder {
  /// Whether its config has a text tower, and it keeps the layers that the text is compared with.
  var hasTextTower: Bool {
    (try? TextTowerConfig.find(in: folder ?? model)) != nil
      && (try? ClassifierConfig(self).pooledRange) != nil
  }
}
