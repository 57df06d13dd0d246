import ComdBasics
import ComdFormats
public import ComdKernels

/// Makes an (out, inputs) matrix uniform in ±1/√inputs. Each has its own random numbers:
/// SplitMix64, seeded with the seed and FNV-1a of the tensor's name, like every random tensor here.
public func drawUniform(_ values: FloatBuffer, inputs: Int, name: String, seed: UInt64) {
  var stream = SeededRandom(seed: seed ^ fnv1a(name.utf8))
  let bound = 1 / Double(inputs).squareRoot()
  for index in 0..<values.count { values[index] = Float(bound * (2 * stream.unit() - 1)) }
}

extension Model {
  /// Initializes new LoRA adapters.
  ///
  /// A is uniform in ±1/√in, as in `peft` (Kaiming uniform with a = √5), and B stays 0, so the
  /// model's output does not change.
  func drawAdapters(seed: UInt64) {
    for parameter in layout.parameters where parameter.name.hasSuffix(".lora_A.weight") {
      drawUniform(parameter, seed: seed)
    }
  }

  func drawUniform(_ parameter: ParameterLayout.Parameter, seed: UInt64) {
    ComdTransformer.drawUniform(
      parameters[parameter.range], inputs: parameter.shape[1], name: parameter.name, seed: seed)
  }

  /// How much of the adapters' update is left when the merged weights are rounded to bf16: the
  /// projection of the rounded update on the exact one. An update below half a unit in the last
  /// place is lost. 0 without adapters.
  public var adapterShareKeptInBF16: Double {
    guard adapters != nil, let compute = try? Compute() else { return 0 }
    var kept = 0.0
    var all = 0.0
    for parameter in ParameterLayout(config).parameters
    where tensor(parameter.name.dropLast("weight".count) + "lora_A.weight") != nil {
      let old = original(parameter.name)
      let new = merged(parameter, on: compute)
      let rounded = FloatBuffer(new.array)
      roundToBF16(rounded, on: compute)
      for index in 0..<old.count {
        let update = Double(new[index] - old[index])
        kept += update * Double(rounded[index] - old[index])
        all += update * update
      }
    }
    return all > 0 ? kept / all : 0
  }

  /// A tensor W with its adapter, if it has one: `W + (alpha / rank)·B·A` in new memory, computed
  /// in f32.
  func merged(_ parameter: ParameterLayout.Parameter, on compute: Compute) -> FloatBuffer {
    let weight = original(parameter.name)
    let layer = parameter.name.dropLast("weight".count)
    guard let adapters, let a = tensor(layer + "lora_A.weight"),
      let b = tensor(layer + "lora_B.weight")
    else { return weight }
    let sum = FloatBuffer(zeros: weight.count)
    let scaled = FloatBuffer(zeros: b.count)
    sum.copy(from: weight)
    scaled.copy(from: b)
    scale(scaled, by: adapters.scale, on: compute)
    let product = MatMulShape(
      m: parameter.shape[0], n: parameter.shape[1], k: adapters.rank, accumulate: true)
    matmul(into: sum, scaled, a, product, on: compute.with(matmul: .f32))
    return sum
  }

  /// The exact values of a tensor, without its adapter.
  private func original(_ name: String) -> FloatBuffer {
    guard let values = frozen[name]?.readOriginal() ?? tensor(name) else {
      preconditionFailure("unknown tensor \(name)")
    }
    return values
  }
}
