import ArgumentParser
import CommandLineTool
import ComdFormats
import ComdTransformer

/// Model shapes for measurements without model files: the weights are random.
enum BenchShape: String, CaseIterable, ExpressibleByArgument {
  case smolLM2 = "smollm2-135m"
  case qwen2 = "qwen2-0.5b"

  var config: DecoderConfig {
    switch self {
    case .smolLM2:
      DecoderConfig(
        architecture: .llama, vocabularySize: 49_152, hiddenSize: 576,
        intermediateSize: 1_536,
        layerCount: 30, headCount: 9, keyValueHeadCount: 3, headSize: 64, contextLength: 8_192,
        normEpsilon: 1e-5, ropeBase: 1e5, queryKeyValueBias: false, tiedEmbedding: true)
    case .qwen2:
      DecoderConfig(
        architecture: .qwen2, vocabularySize: 151_936, hiddenSize: 896,
        intermediateSize: 4_864,
        layerCount: 24, headCount: 14, keyValueHeadCount: 2, headSize: 64, contextLength: 32_768,
        normEpsilon: 1e-6, ropeBase: 1e6, queryKeyValueBias: true, tiedEmbedding: true)
    }
  }
}

/// Deterministic token ids, spread over the vocabulary.
func benchTokens(_ count: Int, vocabulary: Int, seed: Int) -> [Int32] {
  (0..<count).map { Int32((($0 + seed * 7_919) &* 40_503 + 12_345) % vocabulary) }
}

/// The image, if any. It has no cache key, so its features are recomputed each time.
func benchImages(_ file: String?, _ model: Model) throws -> [ModelImage] {
  try file.map { [ModelImage(load: try modelImage($0, for: model).image.load)] } ?? []
}
