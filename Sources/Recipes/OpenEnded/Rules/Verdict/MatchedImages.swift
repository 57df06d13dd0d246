import ComdBasics
import ComdData
public import ComdMessages
public import ComdSharedRules

/// For each validation image, the others that are most likely of the same kind. The **matched
/// control** is the student, given each question with those in place of its own image.
///
/// Nothing labels the kinds, so they are inferred from how the images look and from what is asked
/// about them. Either alone often pairs images of different kinds.
public struct MatchedImages: Codable, Equatable, Sendable {
  /// Several matches average out the control's luck, and cost no request to the teacher.
  public static let matchesMax = 3

  private let images: [Digest]
  /// For each of `images`, the closest first.
  private let matches: [[Digest]]

  /// - Parameters:
  ///   - thumbnails: an image without one has no matches, and is no match.
  ///   - control: `ControlImages.replacements`. They are no matches, so that no request repeats.
  public init(
    for questions: [EvaluationQuestion], thumbnails: [Digest: NamedThumbnail],
    beside control: [Digest: Digest] = [:]
  ) {
    let known = thumbnails.sorted { $0.key < $1.key }
    let images = known.map(\.key)
    let related = ImageGroups(known.map(\.value), .auto)
    let groups = known.map { related.group(of: $0.value.name) }
    var texts: [Digest: [String]] = [:]
    for question in questions {
      for image in question.images { texts[image, default: []].append(question.text) }
    }
    let byLook = standardized(lookDistances(known.map(\.value.thumbnail)))
    let byWords = standardized(wordDistances(images.map { texts[$0, default: []] }))

    self.images = images
    matches = images.indices.map { own in
      let shown = control[images[own]]
      // A near-duplicate would have the same answers.
      let eligible = images.indices.filter { groups[$0] != groups[own] && images[$0] != shown }
      let others = eligible.map { other in
        let pair = own * images.count + other
        return (distance: byLook[pair] + byWords[pair], index: other)
      }
      return others.sorted(by: <).prefix(Self.matchesMax).map { images[$0.index] }
    }
  }

  /// The questions of the matched control, each with the position of its original. A question that
  /// invites a long answer is asked only once.
  public func controls(for questions: [EvaluationQuestion])
    -> [(item: Int, question: EvaluationQuestion)]
  {
    let matchesByImage = Dictionary(zip(images, matches)) { first, _ in first }
    return questions.enumerated().flatMap { item, question in
      let ranks = 0..<(question.expectsShortAnswer ? Self.matchesMax : 1)
      return ranks.compactMap { rank -> (item: Int, question: EvaluationQuestion)? in
        var replacements: [Digest: Digest] = [:]
        for image in question.images {
          replacements[image] = matchesByImage[image]?.dropFirst(rank).first
        }
        return replacements.isEmpty ? nil : (item, question.replacingImages(by: replacements))
      }
    }
  }
}

/// The Manhattan distances between `Thumbnail.sceneTraits`, each in its standard deviations.
///
/// - Returns: (images, images), row-major.
private func lookDistances(_ thumbnails: [Thumbnail]) -> [Double] {
  let count = thumbnails.count
  let traits = thumbnails.map(\.sceneTraits)
  var distances = [Double](repeating: 0, count: count * count)
  for trait in 0..<(traits.first?.count ?? 0) {
    let values = standardized(traits.map { Double($0[trait]) })
    for pair in distances.indices {
      distances[pair] += abs(values[pair / count] - values[pair % count])
    }
  }
  return distances
}

/// The cosine distances between the TF-IDF vectors of each image's questions.
///
/// - Returns: (images, images), row-major.
private func wordDistances(_ questions: [[String]]) -> [Double] {
  let count = questions.count
  var occurrences: [Substring: [Int: Double]] = [:]
  for (image, texts) in questions.enumerated() {
    // Truncation is a stemmer for any language: "helmets" counts as "helmet".
    for word in texts.flatMap(contentWords) {
      occurrences[word.prefix(4), default: [:]][image, default: 0] += 1
    }
  }
  var products = [Double](repeating: 0, count: count * count)
  for (_, frequencies) in occurrences.sorted(by: { $0.key < $1.key }) where frequencies.count > 1 {
    let rarity = PortableMath.log(Double(count) / Double(frequencies.count))
    let weights = frequencies.map { (image: $0.key, weight: $0.value * rarity) }
    for one in weights {
      for other in weights {
        products[one.image * count + other.image] += one.weight * other.weight
      }
    }
  }
  let norms = (0..<count).map { products[$0 * count + $0].squareRoot() }
  return products.indices.map { pair in
    1 - products[pair] / max(1e-9, norms[pair / count] * norms[pair % count])
  }
}

/// The values in units of their standard deviation; zeros if they are all equal.
private func standardized(_ values: [Double]) -> [Double] {
  let count = Double(max(1, values.count))
  let mean = values.reduce(0, +) / count
  let deviation = (values.reduce(0) { $0 + ($1 - mean) * ($1 - mean) } / count).squareRoot()
  return values.map { deviation > 1e-6 ? ($0 - mean) / deviation : 0 }
}
