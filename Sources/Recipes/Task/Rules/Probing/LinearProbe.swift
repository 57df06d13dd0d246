import ComdBasics
public import ComdKernels

/// What a classifier is to learn about some images.
public struct ProbeTargets: Sendable {
  /// The number of classes of each head.
  public let sizes: [Int]
  /// (images, heads): the class of each answer.
  public let classes: [[Int]]
  /// The regression targets, each of shape (images, classes of all heads). The first is one-hot. If
  /// the teacher has given probabilities, a second one has those.
  let encodings: [[[Float]]]
  /// For each head, the range of its classes among the classes of all heads.
  let ranges: [Range<Int>]
  /// For each head, the number of examples of each class.
  let counts: [[Int]]

  /// - Parameter probabilities: for each image, the teacher's for all classes, or none.
  public init(sizes: [Int], classes: [[Int]], probabilities: [[Float]]) {
    let starts = sizes.reduce(into: [0]) { $0.append($0[$0.count - 1] + $1) }
    let oneHot = classes.map { own in
      var row = [Float](repeating: 0, count: starts[sizes.count])
      for (start, index) in zip(starts, own) { row[start + index] = 1 }
      return row
    }
    let soft = zip(probabilities, oneHot).map { $0.count == $1.count ? $0 : $1 }
    self.sizes = sizes
    self.classes = classes
    encodings = soft == oneHot ? [oneHot] : [oneHot, soft]
    ranges = zip(starts, sizes).map { $0..<$0 + $1 }
    counts = sizes.enumerated().map { head, size in
      classes.reduce(into: Array(repeating: 0, count: size)) { $0[$1[head]] += 1 }
    }
  }

  func restricted(to images: [Int]) -> ProbeTargets {
    let probabilities = encodings[encodings.count - 1]
    return ProbeTargets(
      sizes: sizes, classes: images.map { classes[$0] },
      probabilities: images.map { probabilities[$0] })
  }
}

/// Linear heads on frozen features: ridge regression on the classes' indicators, whose scores are
/// blended with those of the `ClassNames`, if there are any, and scaled to logits.
///
/// Its leave-one-out predictions have a closed form, so each head's regularization, targets, blend
/// and scale are chosen by cross-validation at the cost of a few matrix inversions. A squared loss
/// bounds the pull of a wrong answer. It is about as accurate as logistic regression.
/// - Source: Dempster et al. 2024, "Prevalidated ridge regression", arXiv 2401.15610.
public struct LinearProbe: Sendable {
  /// The settings of one head, and how well it predicts an answer that it was not fitted to.
  struct Head: Sendable {
    var lambda: Float
    /// An index into `ProbeTargets.encodings`.
    var encoding: Int
    var blend: NameBlend
    var scaling: TemperatureScaling
    /// (images, classes): the leave-one-out scores, before `scaling`.
    var scores: [[Double]]
    /// For each image, whether the most probable class is the answer's.
    var agrees: [Bool]

    init(lambda: Float, encoding: Int, blend: NameBlend, scores: [[Double]], classes: [Int]) {
      self.lambda = lambda
      self.encoding = encoding
      self.blend = blend
      self.scores = scores
      scaling = TemperatureScaling(scores, classes)
      agrees = zip(scores, classes).map { $0[$1] == $0.max() }
    }

    /// What cross-validation minimizes, in nats for each image.
    var loss: Double { scaling.loss - blend.logPrior / Double(scores.count) }
  }

  /// The strengths of regularization that are tried. They are relative to the mean squared norm of
  /// an image's standardized features, which is 1.
  public static let lambdas: [Float] = [0.01, 0.03, 0.1, 0.3, 1, 3, 10, 30]

  /// Regularization shrinks a class's scores the more, the fewer examples it has. This factor
  /// undoes that, which raises the recall of a class with three examples by up to 20 points.
  static func gain(examples: Int, _ lambda: Float) -> Double {
    min(2, 1 + 3 * Double(lambda) / Double(max(1, examples)))
  }

  /// The range of the features that the heads read.
  public let columns: Range<Int>
  let heads: [Head]
  private let names: ClassNames?

  /// Chooses the settings. The time is cubic in the number of images.
  ///
  /// - Parameters:
  ///   - features: (images, features), of at least two images.
  ///   - names: they are ignored unless `columns` include the image's embedding.
  public init(
    _ features: [[Float]], columns: Range<Int>, _ targets: ProbeTargets, names: ClassNames? = nil,
    lambdas: [Float] = lambdas, on compute: Compute
  ) {
    self.names = names.flatMap { $0.columns.allSatisfy(columns.contains) ? $0 : nil }
    let similarities = self.names?.similarities(to: features, on: compute)
    let x = Standardized(features, columns, on: compute).values
    let count = features.count
    let kernel = x.times(x, transposing: .right, on: compute)
    var best = [Head?](repeating: nil, count: targets.sizes.count)
    for lambda in lambdas {
      let factor = kernel.inverseFactor(adding: lambda, on: compute)
      // (1 − leverage) / λ of each image. The intercept has a leverage of 1 / count.
      let divisors = factor.columnSquares.map {
        max(1e-9, $0 - 1 / (Double(count) * Double(lambda)))
      }
      for (encoding, rows) in targets.encodings.enumerated() {
        let y = Matrix(rows, columns: rows[0].indices)
        _ = y.center(on: compute)
        let dual = factor.solving(y, on: compute)
        for (index, range) in targets.ranges.enumerated() {
          let classes = targets.classes.map { $0[index] }
          let counts = targets.counts[index]
          let scores = (0..<count).map { image in
            range.enumerated().map { own, column -> Double in
              let residual = Double(dual[image][column]) / divisors[image]
              let leaveOneOut = Double(rows[image][column]) - residual
              let otherExamples = counts[own] - (own == classes[image] ? 1 : 0)
              return leaveOneOut * Self.gain(examples: otherExamples, lambda)
            }
          }
          for (blend, blended) in Self.blends(of: scores, with: similarities?[0..<count, range]) {
            let head = Head(
              lambda: lambda, encoding: encoding, blend: blend, scores: blended, classes: classes)
            if head.loss < best[index]?.loss ?? .infinity { best[index] = head }
          }
        }
      }
    }
    self.columns = columns
    heads = best.compactMap(\.self)
  }

  /// A head's scores in each blend. All matrices are (images, classes).
  private static func blends(of scores: [[Double]], with similarities: Matrix?)
    -> [(NameBlend, [[Double]])]
  {
    guard let similarities else { return [(.withoutNames, scores)] }
    return NameBlend.all.map { blend in
      let blended = scores.indices.map { image in
        zip(scores[image], similarities[image].array).map { score, similarity -> Double in
          blend.ridgeWeight * score + blend.similarityWeight * Double(similarity)
        }
      }
      return (blend, blended)
    }
  }

  /// Whether the class names count in any head.
  public var usesNames: Bool { heads.contains { $0.blend != .withoutNames } }

  /// The cross-validated negative log likelihood of an image's whole answer, in nats.
  public var loss: Double { heads.reduce(0) { $0 + $1.loss } }

  /// For each image, the fraction of the heads whose leave-one-out prediction is the answer.
  public var credits: [Double] {
    heads[0].agrees.indices.map { image in
      Double(heads.count { $0.agrees[image] }) / Double(heads.count)
    }
  }

  /// The error rate that better features could remove. It excludes the errors of the answers
  /// themselves.
  public var reducibleError: Double {
    heads.reduce(0) { $0 + $1.scaling.uncertainty } / Double(heads.count)
  }

  /// For each head, the estimated fraction of the answers that are random.
  public var noise: [Double] { heads.map(\.scaling.noise) }

  /// Fits the heads with these settings, to any number of images.
  ///
  /// - Parameter sharpening: a factor on all logits.
  /// - Returns: weight (classes of all heads, `columns`) and bias, for features as they are.
  public func fit(
    _ features: [[Float]], _ targets: ProbeTargets, sharpening: Double = 1, on compute: Compute
  ) -> (weight: FloatBuffer, bias: FloatBuffer) {
    let input = Standardized(features, columns, on: compute)
    // The dual has an equation for each image, the primal one for each feature.
    let x = input.values
    let isDual = features.count <= columns.count
    let system = x.times(x, transposing: isDual ? .right : .left, on: compute)
    let weight = Matrix(rows: targets.sizes.reduce(0, +), columns: columns.count)
    let bias = FloatBuffer(zeros: weight.rows)
    let nameLayer = names?.similarityLayer(for: features)
    for lambda in Set(heads.map(\.lambda)) {
      let factor = system.inverseFactor(adding: lambda, on: compute)
      for (index, head) in heads.enumerated() where head.lambda == lambda {
        let range = targets.ranges[index]
        let counts = targets.counts[index]
        // These images may have no probabilities, although those that chose the settings had.
        let encoding = min(head.encoding, targets.encodings.count - 1)
        let y = Matrix(targets.encodings[encoding], columns: range)
        let frequencies = y.center(on: compute)
        func correlate(_ y: Matrix) -> Matrix {
          x.times(y, transposing: .left, on: compute)
        }
        let solution =
          isDual
          ? correlate(factor.solving(y, on: compute)) : factor.solving(correlate(y), on: compute)
        let logitScale = sharpening * head.scaling.scale
        for (own, row) in range.enumerated() {
          let scale = logitScale * head.blend.ridgeWeight * Self.gain(examples: counts[own], lambda)
          var offset = Double(frequencies[own])
          for column in 0..<columns.count {
            let coefficient = Double(solution[column][own] * input.scales[column])
            weight[row][column] = Float(scale * coefficient)
            offset -= coefficient * Double(input.means[column])
          }
          bias[row] = Float(scale * offset)
          if let names, let nameLayer, head.blend != .withoutNames {
            let start = names.columns.lowerBound - columns.lowerBound
            addScaled(
              into: weight[row][start..<start + nameLayer.columns], nameLayer[row],
              by: Float(logitScale * head.blend.similarityWeight), on: compute)
          } else if counts[own] == 0 {
            // Nothing is known about this class, so it is never predicted.
            bias[row] = -100
          }
        }
      }
    }
    return (weight.values, bias)
  }
}

/// Features with mean 0 and equal variances, whose sum is 1.
struct Standardized {
  let values: Matrix
  let means: FloatBuffer
  let scales: [Float]

  init(_ features: [[Float]], _ columns: Range<Int>, on compute: Compute) {
    values = Matrix(features, columns: columns)
    means = values.center(on: compute)
    // A feature that hardly varies is not magnified.
    scales = values.columnSquares.map { squares in
      let variance = squares / Double(features.count) + 1e-6
      return Float(1 / (variance * Double(columns.count)).squareRoot())
    }
    let factors = FloatBuffer(scales)
    layerScale(into: values.values, values.values, scales: factors, on: compute)
  }
}

/// The factor that turns a head's scores into logits, by maximum likelihood.
///
/// An answer is modeled as a draw from their softmax or, with some probability, as noise: a draw
/// from the frequencies of the classes. So wrong answers do not make the head unsure of every
/// image.
/// - Source: temperature scaling, Guo et al. 2017; the noise model of Sukhbaatar et al. 2015.
struct TemperatureScaling: Sendable {
  private(set) var scale = 1.0
  /// The mean negative log likelihood of the answers, in nats.
  private(set) var loss = Double.infinity
  /// The mean probability of the classes other than the most probable one.
  private(set) var uncertainty = 1.0
  /// The probability that an answer is noise, as that of uniform noise which changes as many
  /// answers. If nearly all answers are of one class, noise from their frequencies changes few.
  private(set) var noise = 0.0

  /// The factors that are tried, from 1.5 to 100. They are a fixed grid, so that no machine's
  /// rounding of `exp` reaches the weights.
  private static let scales = Array(sequence(first: 1.5) { $0 * 1.25 }.prefix(20))

  /// - Parameter scores: (images, classes), from a model that has not seen the image.
  init(_ scores: [[Double]], _ classes: [Int]) {
    let count = Double(classes.count)
    let frequencies = classes.reduce(into: [Int: Double]()) { $0[$1, default: 0] += 1 / count }
    let priors = classes.map { frequencies[$0] ?? 0 }
    let changedByNoise = max(0, 1 - priors.reduce(0, +) / count)
    let changedByUniformNoise = 1 - 1 / Double(max(2, scores[0].count))
    let diversity = changedByNoise / changedByUniformNoise
    let tops = scores.map { $0.max() ?? 0 }
    for scale in Self.scales {
      let sums = zip(scores, tops).map { row, top in
        row.reduce(0) { sum, score in sum + PortableMath.exp(scale * (score - top)) }
      }
      let likelihoods = scores.indices.map {
        PortableMath.exp(scale * (scores[$0][classes[$0]] - tops[$0])) / sums[$0]
      }
      var noise = 0.1
      // Expectation maximization. Half an answer of noise keeps the likelihood of an outlier
      // finite.
      for _ in 0..<15 {
        var noisyAnswers = 0.5
        for (likelihood, prior) in zip(likelihoods, priors) {
          noisyAnswers += noise * prior / (noise * prior + (1 - noise) * likelihood)
        }
        noise = min(0.5, noisyAnswers / (count + 1))
      }
      var totalLoss = 0.0
      for (likelihood, prior) in zip(likelihoods, priors) {
        totalLoss -= PortableMath.log(noise * prior + (1 - noise) * likelihood)
      }
      let loss = totalLoss / count
      guard loss < self.loss else { continue }
      self.scale = scale
      self.loss = loss
      self.noise = noise * diversity
      uncertainty = sums.reduce(0) { $0 + 1 - 1 / $1 } / count
    }
  }
}
