public import ComdFormats
import ComdPlatform
import Dispatch

/// The files of a model that generates text, opened: the config, the tokenizer and the headers of
/// the weights have been read and checked, but not the weights themselves.
public struct ModelFiles: Sendable {
  public let path: String
  public let config: ModelConfig
  /// The tokenizer, or nil if the model's folder has no `tokenizer.json`.
  public let tokenizer: Tokenizer?
  /// The image processor, or nil if the model's folder has no settings for one.
  public let imageProcessor: ImageProcessor?
  let generationConfig: GenerationConfig
  /// Named as in `ParameterLayout`, with a PEFT adapter's changes.
  let tensors: TensorStore
  /// The paths of the model's files. In a folder these are only the files that are read here: no
  /// other formats of the same weights, no logs or images.
  public let paths: [String]

  /// Opens a Hugging Face folder (a text decoder or a vision-language model) or a GGUF file. A PEFT
  /// adapter in the folder is applied, and an `mmproj` file beside a GGUF file is opened with it.
  /// - Throws: `FormatError` naming file, tensor or key, and what was expected.
  public init(_ path: String) throws(FormatError) {
    // Before the weights are looked for, which a wrong model need not have.
    if try isModelFolder(path) { _ = try ModelConfig(writingText: path) }
    let stored = try StoredModel(path)
    self.path = path
    config = stored.config
    tensors = stored.tensors
    imageProcessor = stored.imageProcessor
    if let gguf = stored.gguf {
      tokenizer = try gguf.tokenizer()
      generationConfig = GenerationConfig(gguf.file)
      paths = stored.paths
    } else {
      tokenizer = isThere(path + "/" + "tokenizer.json") ? try Tokenizer(folder: path) : nil
      generationConfig = try GenerationConfig(folder: path)
      paths = modelMetadataFiles.map { path + "/" + $0 }.filter(isThere) + stored.paths
    }
    try config.checkWork(of: imageProcessor, model: path)
  }

  public var seesImages: Bool { config.vlm != nil && imageProcessor != nil }

  /// Reads every weight once, on all cores, and keeps none. Checks that each tensor exists in its
  /// shape and has finite values, and that no part of a file is missing.
  ///
  /// - Parameter onProgress: called from several threads with the number of parameters read so far
  ///   and the number of all parameters.
  /// - Throws: `FormatError` for the first invalid tensor in the order of the layout.
  public func checkWeights(
    onProgress: @escaping @Sendable (_ done: Int, _ all: Int) -> Void = { _, _ in }
  ) throws(FormatError) {
    try tensors.checkHoles()
    let layout = ParameterLayout(config)
    let found = Mutex((done: 0, failures: [Int: FormatError]()))
    DispatchQueue.concurrentPerform(iterations: layout.parameters.count) { index in
      let parameter = layout.parameters[index]
      var failure: FormatError?
      do throws(FormatError) {
        try tensors.checkNumbers(parameter.name, shape: parameter.shape)
      } catch {
        failure = error
      }
      let done = found.withLock { found in
        found.done += parameter.range.count
        found.failures[index] = failure
        return found.done
      }
      onProgress(done, layout.count)
    }
    if let first = found.withLock({ $0.failures.min { $0.key < $1.key } }) { throw first.value }
  }
}

extension ModelConfig {
  /// See `ImageProcessor.checkWork`.
  func checkWork(of processor: ImageProcessor?, model: String) throws(FormatError) {
    try classifier?.check(processor, model: model)
    if let tower { try processor?.checkWork(for: tower, model: model) }
  }
}
