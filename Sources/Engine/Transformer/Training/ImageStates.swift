public import ComdKernels

/// The images of a pass after tower and projector, for additional losses on them.
public struct ImageStates {
  /// For each sample of the pass and each of its images: its range of features in the buffers
  /// below.
  public var featureRanges: [[Range<Int>]]
  /// Index of the pass's first sample in the call.
  public var firstSample: Int
  /// (P, levels, featureSize), from the feature layer.
  public var features: FloatBuffer
  /// (levels, P, hiddenSize), the language model's input.
  public var projected: FloatBuffer
  /// (P, levels, featureSize), to add to; nil: the tower is frozen.
  public var dFeatures: FloatBuffer?
  /// (levels, P, hiddenSize), to add to; it already holds the gradient of the samples' loss.
  public var dProjected: FloatBuffer
}
