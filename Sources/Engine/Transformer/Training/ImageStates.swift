public import Kernels

/// The images of a pass after tower and projector, for additional losses on them.
public struct ImageStates {
  /// For each sample of the pass and each of its images: its rows in the buffers below.
  public var featureRanges: [[Range<Int>]]
  /// Index of the pass's first sample in the call.
  public var firstSample: Int
  /// (P, levels, featureSize), from the feature layer.
  public var features: FloatBuffer
  /// (levels, P, columns), as the language model reads them.
  public var projected: FloatBuffer
  /// (P, levels, featureSize), to add to; nil: the tower is frozen.
  public var dFeatures: FloatBuffer?
  /// (levels, P, columns), to add to; it already holds the gradient of the samples' loss.
  public var dProjected: FloatBuffer
}
