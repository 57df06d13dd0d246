import ComdBasics
public import ComdFormats
import ComdKernels
import ComdShapes
public import ComdTransformer

/// A model whose token embedding replaces the vision tower. Its input is a scene as words
/// (`Sight.words`): nine slots of embedded words, and no pixels.
///
/// Its structure is that of any vision-language model. The tower has no layers, only a patch
/// embedding, which is the transposed word embedding; the projector is the identity.
public func wordReadingModel(
  _ size: LanguageSize, tokenizer: Tokenizer, seed: UInt64
) -> Model {
  let vision = VisionConfig(
    family: .dinov2, hiddenSize: size.hidden, intermediateSize: size.hidden, layerCount: 0,
    headCount: 1, imageSize: Drawing.side, patchSize: Drawing.cellSide, normEpsilon: 1e-6,
    activation: .gelu)
  let model = worldModel(
    size, vision: vision, projector: .linear, tokenizer: tokenizer, seed: seed)
  model.parameters[model.layout.range(of: .vision)].fill(0)
  let projector = model.parameters[model.layout.range(of: ParameterLayout.Part.projector)]
  projector.fill(0)
  for column in 0..<size.hidden { projector[column * size.hidden + column] = 1 }
  WordReader(model)?.shareEmbedding()
  return model
}

/// Keeps the patch embedding of a word-reading model equal to its word embedding.
struct WordReader {
  private let table: FloatBuffer
  private let embedding: FloatBuffer
  private let tableRange: Range<Int>
  private let embeddingRange: Range<Int>
  private let hidden: Int
  private let vocabulary: Int
  /// Columns of the table: the values of a patch.
  private let columns: Int

  /// Nil for a model with a real tower.
  init?(_ model: Model) {
    guard model.vlm?.tower.layerCount == 0 else { return nil }
    let names = model.layout.parameters.filter { parameter in
      parameter.name.hasSuffix("patch_embeddings.projection.weight")
        || parameter.name.hasSuffix("embed_tokens.weight")
    }
    guard names.count == 2 else { return nil }
    tableRange = names[0].range
    embeddingRange = names[1].range
    table = model.parameters[tableRange]
    embedding = model.parameters[embeddingRange]
    hidden = model.text.hiddenSize
    vocabulary = model.text.vocabularySize
    columns = tableRange.count / hidden
    precondition(vocabulary <= columns, "a patch has a value for each of \(vocabulary) words")
  }

  func shareEmbedding() {
    for token in 0..<vocabulary {
      for row in 0..<hidden { table[row * columns + token] = embedding[token * hidden + row] }
    }
  }

  /// Adds the gradient of the patch embedding to that of the word embedding, as the two share their
  /// weights.
  ///
  /// - Parameter start: the index of the parameter to which the gradient's first value belongs.
  func foldGradient(_ gradient: FloatBuffer, from start: Int) {
    let table = gradient[tableRange.lowerBound - start..<tableRange.upperBound - start]
    let embedding = gradient[embeddingRange.lowerBound - start..<embeddingRange.upperBound - start]
    for token in 0..<vocabulary {
      for row in 0..<hidden { embedding[token * hidden + row] += table[row * columns + token] }
    }
  }
}
