import ComdBasics
import ComdKernels

/// The ranges of a gradient, grouped by when they are complete.
struct GradientParts {
  /// The ranges of the trained parameters in each layer of the language model. A layer's list is
  /// empty if nothing in it is trained.
  let layers: [[Range<Int>]]
  /// All parameters that are not in these layers.
  let others: [Range<Int>]

  /// - Parameter trained: the trained parameters; ranges of the gradient count from their start.
  init(_ layout: ParameterLayout, trained: Range<Int>, layers count: Int) {
    func inGradient(_ range: Range<Int>) -> Range<Int>? {
      let range = range.clamped(to: trained)
      return range.isEmpty
        ? nil : range.lowerBound - trained.lowerBound..<range.upperBound - trained.lowerBound
    }
    layers = (0..<count).map { layout.ranges(ofLayer: $0).compactMap(inGradient) }
    var others: [Range<Int>] = []
    var start = 0
    for range in layers.joined().sorted(by: { $0.lowerBound < $1.lowerBound }) {
      if start < range.lowerBound { others.append(start..<range.lowerBound) }
      start = range.upperBound
    }
    if start < trained.count { others.append(start..<trained.count) }
    self.others = others
  }

  var largestLayerCount: Int { layers.map(size).max() ?? 0 }
  var othersCount: Int { size(others) }

  private func size(_ ranges: [Range<Int>]) -> Int { ranges.reduce(0) { $0 + $1.count } }
}

/// Memory in which a gradient is computed: a vector, or, if all samples fit into one pass, scratch
/// memory that the layers of the language model use one after the other.
struct GradientMemory {
  private struct Place {
    var range: Range<Int>
    var memory: FloatBuffer
  }
  /// The places, sorted by their range.
  private let places: [Place]
  /// What the layers share; empty in a vector.
  private let layer: FloatBuffer
  private let others: FloatBuffer

  init(vector: FloatBuffer) {
    places = [Place(range: 0..<vector.count, memory: vector)]
    layer = vector[0..<0]
    others = vector
  }

  /// Memory for the largest layer, and for all non-layer parameters.
  init(scratchFor parts: GradientParts) {
    let layer = FloatBuffer(zeros: parts.largestLayerCount)
    let others = FloatBuffer(zeros: parts.othersCount)
    func places(_ ranges: [Range<Int>], in memory: FloatBuffer) -> [Place] {
      var used = 0
      return ranges.map { range in
        defer { used += range.count }
        return Place(range: range, memory: memory[used..<used + range.count])
      }
    }
    self.places =
      (parts.layers.flatMap { places($0, in: layer) } + places(parts.others, in: others))
      .sorted { $0.range.lowerBound < $1.range.lowerBound }
    self.layer = layer
    self.others = others
  }

  /// - Parameter range: a range of the gradient, within one of those in `GradientParts`.
  func window(_ range: Range<Int>) -> FloatBuffer {
    if range.isEmpty { return layer[0..<0] }
    // The last place that begins at or before the start of the range.
    let next = places.indices.partitioningIndex { places[$0].range.lowerBound > range.lowerBound }
    precondition(next > 0, "a range within the gradient expected, not \(range)")
    let place = places[next - 1]
    let start = range.lowerBound - place.range.lowerBound
    return place.memory[start..<start + range.count]
  }

  func clear() {
    clearLayer()
    others.fill(0)
  }

  /// Must be called before the next layer is computed.
  func clearLayer() { layer.fill(0) }
}
