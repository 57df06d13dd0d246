// Valid ranges of untrusted numbers in messages, run files and settings. An out-of-range number is
// rejected when it is read.
//
// Each range is far wider than real values, yet narrow enough that sums over all ranks, workers and
// jobs of a run, and the multiplications done with them, fit in an `Int64`.

extension ClosedRange<Int> {
  /// Iterations of a run. Each has one training run, and pretraining precedes them.
  public static var iterations: Self { 0...1_000_000 }
  /// Jobs and instructions, which are numbered from 1.
  public static var ordinals: Self { 1...1 << 48 }
  /// Attempts at one job, numbered from 1.
  public static var attempts: Self { 1...Int(UInt32.max) }
  /// Jobs held by a worker, instructions in a pool, samples in a dataset.
  public static var counts: Self { 0...Int(UInt32.max) }
  /// Batch sizes.
  public static var batches: Self { 1...1 << 20 }
  /// Passes over the data.
  public static var epochs: Self { 1...1 << 14 }
  /// Virtual ranks per batch.
  public static var virtualRanks: Self { 1...1 << 16 }
  /// Steps of a training run: maximum epochs times maximum samples.
  public static var steps: Self { 0...1 << 46 }
  /// Trainable parameters.
  public static var elements: Self { 0...1 << 40 }
  /// Tokens of a prompt, or of a step.
  public static var tokens: Self { 0...1 << 40 }
  /// File sizes, file offsets and memory sizes: 256 TiB.
  public static var bytes: Self { 0...1 << 48 }
  /// A worker's compute time: 8,900 years.
  public static var milliseconds: Self { 0...1 << 48 }
  /// Sequence numbers of heartbeats and of step plans.
  public static var counters: Self { 0...1 << 48 }
}

extension ClosedRange<Double> {
  public static var finite: Self {
    -Double.greatestFiniteMagnitude...Double.greatestFiniteMagnitude
  }
}
