/// The `mmproj` file of a GGUF model: its vision tower and projector.
///
/// llama.cpp's keys do not describe how a model's processor resizes and tiles an image. So the
/// export adds the model's Hugging Face configs, and only files that have them are read.
public struct GGUFProjector: Sendable {
  public let file: GGUFFile
  /// Its decoder is that of the language model's file.
  public let config: VisionLanguageConfig
  public let imageProcessor: ImageProcessor
  /// The model's own template, which the language model's file has inside a wrapper for llama.cpp.
  public let chatTemplate: String?

  private enum Key {
    static let config = "comd.config"
    static let processor = "comd.preprocessor_config"
    static let template = "comd.chat_template"
  }

  /// The keys that make an `mmproj` file readable.
  public static func metadata(
    _ config: VisionLanguageConfig, _ processor: ImageProcessor, chatTemplate: String?
  ) -> [String: GGUFValue] {
    [
      Key.config: String(decoding: ModelConfig.visionLanguage(config).encoded(), as: UTF8.self),
      Key.processor: String(decoding: processor.encoded(), as: UTF8.self),
      Key.template: chatTemplate,
    ].compactMapValues { $0.map(GGUFValue.string) }
  }

  /// Opens `mmproj-NAME.gguf` or `mmproj.gguf` in the folder of the language model `NAME.gguf`.
  ///
  /// - Returns: nil if there is no such file, or if it was written by another program or for a
  ///   language model of another shape.
  /// - Throws: `FormatError` if the file is corrupt.
  public static func find(beside model: GGUFFile, _ text: DecoderConfig) throws(FormatError)
    -> GGUFProjector?
  {
    let bytes = model.path.utf8
    let start = bytes.lastIndex(of: UInt8(ascii: "/")).map(bytes.index(after:)) ?? bytes.startIndex
    let folder = String(decoding: bytes[..<start], as: UTF8.self)
    let name = String(decoding: bytes[start...], as: UTF8.self)
    for path in [folder + "mmproj-" + name, folder + "mmproj.gguf"] where isThere(path) {
      let file = try GGUFFile(path: path)
      guard case .string(let json) = file.metadata[Key.config],
        case .visionLanguage(var vlm) = try ModelConfig(json: Array(json.utf8), name: path),
        vlm.decoder.hiddenSize == text.hiddenSize, vlm.decoder.layerCount == text.layerCount,
        vlm.decoder.vocabularySize == text.vocabularySize,
        vlm.decoder.architecture.gguf.name == text.architecture.gguf.name
      else { continue }
      // The language model's file has room for only one of them.
      let ends = vlm.decoder.endTokens
      vlm.decoder = text
      vlm.decoder.endTokens = ends + text.endTokens.filter { !ends.contains($0) }
      return GGUFProjector(
        file: file, config: vlm,
        imageProcessor: try ImageProcessor(
          json: Array(file.string(Key.processor).utf8), name: path),
        chatTemplate: try? file.string(Key.template))
    }
    return nil
  }
}
