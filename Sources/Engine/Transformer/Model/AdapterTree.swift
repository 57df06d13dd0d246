import ComdBasics
import ComdFormats

extension AdaptedLayer {
  /// Its module path within a block, as in tensor names.
  var path: String {
    switch self {
    case .query, .key, .value, .output: "self_attn.\(rawValue)"
    case .gate, .up, .down: "mlp.\(rawValue)"
    }
  }

  func size(in config: DecoderConfig) -> (outputs: Int, inputs: Int) {
    let columns = config.hiddenSize
    let hidden = config.intermediateSize
    let queries = config.headCount * config.headSize
    let keys = config.keyValueHeadCount * config.headSize
    return switch self {
    case .query: (queries, columns)
    case .key, .value: (keys, columns)
    case .output: (columns, queries)
    case .gate, .up: (hidden, columns)
    case .down: (columns, hidden)
    }
  }
}

extension LoRAConfig {
  var scale: Float { Float(alpha / Double(rank)) }
}

/// An adapter. a: (rank, in); b: (out, rank).
struct AdapterTensors<Tensor> {
  let a, b: Tensor
}

/// All adapters of a decoder, named as `peft` names them; see `TakeTensor`.
struct DecoderAdapters<Tensor> {
  let rank: Int
  let scale: Float
  /// The adapters of each block.
  let layers: [[AdaptedLayer: AdapterTensors<Tensor>]]

  init(
    _ names: TensorPrefixes, _ config: DecoderConfig, _ shape: LoRAConfig,
    _ take: TakeTensor<Tensor>
  ) {
    rank = shape.rank
    scale = shape.scale
    layers = (0..<config.layerCount).map { layer in
      var adapters: [AdaptedLayer: AdapterTensors<Tensor>] = [:]
      for target in AdaptedLayer.allCases where shape.targets.contains(target) {
        let name = "\(names.decoder)layers.\(layer).\(target.path)"
        let size = target.size(in: config)
        adapters[target] = AdapterTensors(
          a: take("\(name).lora_A.weight", [shape.rank, size.inputs]),
          b: take("\(name).lora_B.weight", [size.outputs, shape.rank]))
      }
      return adapters
    }
  }
}
