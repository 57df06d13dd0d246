public import ComdKernels

/// Cross-validates a probe twice: with blocks of related images left out together, and with random
/// folds of the same sizes. If the images are independent, the two differ only by chance.
///
/// - Source: blocked cross-validation, Roberts et al. 2017, Ecography 40.
public struct BlockedValidation {
  /// For each image that is compared, whether its prediction is the answer: with random folds,
  /// where related images are trained on, and with its block left out.
  public typealias Agreements = [(related: Bool, unrelated: Bool)]

  /// The most images that are compared. More would take long, and a gap that matters shows on
  /// these.
  public static let imagesMax = 1_000
  private static let foldsMax = 5

  private let probe: LinearProbe
  private let features: [[Float]]
  private let targets: ProbeTargets
  private let compute: Compute

  /// - Parameter features: (images, features), in random order.
  public init(
    _ probe: LinearProbe, _ features: [[Float]], _ targets: ProbeTargets, on compute: Compute
  ) {
    self.probe = probe
    self.features = features
    self.targets = targets
    self.compute = compute
  }

  /// Leaves out whole folders.
  ///
  /// - Parameter folders: the folder of each image.
  public func acrossFolders(_ folders: [String]) -> Agreements {
    let members = Dictionary(grouping: features.indices) { folders[$0] }
    let majorities = members.mapValues { majorityClasses(of: $0) }
    // Folders of one class go to different folds, so that the class is left in the others.
    let order = members.keys.sorted { a, b in
      switch (majorities[a]?.first?.index, majorities[b]?.first?.index) {
      case (let first?, let second?) where first != second: first < second
      case (nil, _?): true
      case (_?, nil): false
      default: a < b
      }
    }
    var folds = [Int](repeating: 0, count: features.count)
    var isInClassFolder = [Bool](repeating: false, count: features.count)
    let folderCounts = Dictionary(grouping: majorities.values.joined()) { $0 }.mapValues(\.count)
    for (place, folder) in order.enumerated() {
      // If a folder is a class, that class has only the teacher's mistakes in other folders.
      let own = majorities[folder, default: []].filter { folderCounts[$0] == 1 }
      for image in members[folder, default: []] {
        folds[image] = place % Self.foldsMax
        isInClassFolder[image] = classes(of: image).contains(where: own.contains)
      }
    }
    return compare(folds, among: features.indices.filter { !isInClassFolder[$0] })
  }

  /// Leaves out a fifth of each answer's images, with consecutive names.
  ///
  /// - Parameter names: the file name of each image.
  public func acrossSeries(_ names: [String]) -> Agreements {
    let byAnswer = Dictionary(grouping: features.indices) { targets.classes[$0] }
    var folds = [Int](repeating: 0, count: features.count)
    for images in byAnswer.values {
      // Answers begin at different folds, or the rare ones would all be in the first.
      let start = images[0]
      for (rank, image) in images.sorted(by: { names[$0] < names[$1] }).enumerated() {
        folds[image] = (start + rank * Self.foldsMax / images.count) % Self.foldsMax
      }
    }
    return compare(folds, among: Array(features.indices))
  }

  /// One class of one head.
  private struct HeadClass: Hashable {
    var head: Int
    var index: Int
  }

  private func classes(of image: Int) -> [HeadClass] {
    targets.classes[image].enumerated().map { HeadClass(head: $0.offset, index: $0.element) }
  }

  private func classCounts(of images: [Int]) -> [HeadClass: Int] {
    images.flatMap { classes(of: $0) }.reduce(into: [:]) { $0[$1, default: 0] += 1 }
  }

  /// The classes that more than half of these images have.
  private func majorityClasses(of images: [Int]) -> [HeadClass] {
    classCounts(of: images).filter { 2 * $0.value > images.count }.keys.sorted { $0.head < $1.head }
  }

  /// An image is not compared if its fold has more than two thirds of one of its classes: without
  /// that fold, the class is hardly known, whether or not images are related.
  ///
  /// - Returns: nothing if fewer than a quarter of the images can be compared.
  private func compare(_ folds: [Int], among candidates: [Int]) -> Agreements {
    let inAll = classCounts(of: Array(features.indices))
    let inFold = Dictionary(grouping: features.indices) { folds[$0] }.mapValues(classCounts)
    let compared = candidates.filter { image in
      let inOwnFold = inFold[folds[image], default: [:]]
      return classes(of: image).allSatisfy { 3 * (inOwnFold[$0] ?? 0) <= 2 * (inAll[$0] ?? 0) }
    }
    guard 4 * compared.count >= features.count else { return [] }
    // The images are in random order, so the same folds in sorted order are random ones.
    let related = crossValidate(folds.sorted())
    let unrelated = crossValidate(folds)
    return compared.map { (related[$0], unrelated[$0]) }
  }

  /// For each image, whether all heads give its answer if they are fitted without its fold.
  private func crossValidate(_ folds: [Int]) -> [Bool] {
    var agrees = [Bool](repeating: false, count: features.count)
    for fold in Set(folds) {
      let held = features.indices.filter { folds[$0] == fold }
      let rest = features.indices.filter { folds[$0] != fold }
      let fitted = probe.fit(
        rest.map { features[$0] }, targets.restricted(to: rest), on: compute)
      let heads = Matrix(rows: fitted.bias.count, columns: probe.columns.count)
      heads.values.copy(from: fitted.weight)
      let scores = Matrix(held.map { features[$0] }, columns: probe.columns)
        .times(heads, transposing: .right, on: compute)
      for (row, image) in held.enumerated() {
        let logits = zip(scores[row].array, fitted.bias.array).map { $0 + $1 }
        agrees[image] = zip(targets.ranges, targets.classes[image]).allSatisfy { range, answer in
          logits[range.lowerBound + answer] == logits[range].max()
        }
      }
    }
    return agrees
  }
}
