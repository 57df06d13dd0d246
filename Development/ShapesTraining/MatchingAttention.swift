import ComdFormats
import ComdKernels
import ComdTransformer

/// Initializes a language model's attention to match identical tokens from the start. The query
/// projection equals the key projection, so a token attends to other occurrences of itself. The
/// output projection is the transposed value projection, so the attended embedding is preserved.
///
/// With purely random weights, most of the first 100,000 training questions are spent acquiring
/// this pattern. With this initialization, a model learns from about a fifth as many questions.
/// - Parameters:
///   - matching: standard deviation of the query and key weights.
///   - carrying: standard deviation of the value and output weights.
/// - Source: the idea of Trockman and Kolter 2023, "Mimetic initialization of self-attention
///   layers".
func initializeMimeticAttention(_ model: Model, matching: Float, carrying: Float) {
  let hidden = model.text.hiddenSize
  let ranges = Dictionary(
    uniqueKeysWithValues: model.layout.parameters.map { ($0.name, $0.range) })
  for (name, range) in ranges where name.hasSuffix("self_attn.q_proj.weight") {
    func weights(_ projection: String) -> FloatBuffer? {
      ranges[name.replacing("q_proj", with: projection)].map { model.parameters[$0] }
    }
    guard let key = weights("k_proj"), let value = weights("v_proj"), let output = weights("o_proj")
    else { continue }
    let query = model.parameters[range]
    for index in 0..<hidden * hidden {
      query[index] *= matching / Float(initialDeviation)
      key[index] = query[index]
      value[index] *= carrying / Float(initialDeviation)
    }
    for row in 0..<hidden {
      for column in 0..<hidden {
        output[row * hidden + column] = value[column * hidden + row]
      }
    }
  }
}
