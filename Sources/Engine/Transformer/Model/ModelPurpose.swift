public import ComdBasics
import ComdFormats
public import ComdKernels

/// What a model is loaded for.
public enum ModelPurpose: Sendable {
  /// All parameters as f32: for training, slicing and saving.
  case anything
  /// Inference only, and only on a `Compute` of this kind.
  case generation(Precision, on: Compute)

  var matmulFormat: FloatFormat {
    switch self {
    case .anything: .f32
    case .generation(let precision, _): precision.matmulFormat
    }
  }
}

extension Precision {
  var integers: IntegerScheme? {
    switch self {
    case .f32, .bf16, .int8: nil
    case .w8a8: .w8a8
    case .w16a16: .w16a16
    }
  }

  var activations: QuantizedLayout.Activations {
    switch self {
    case .f32, .bf16, .w16a16: .f32
    case .int8, .w8a8: .int8
    }
  }

  /// For matrices that are not quantised, and for the KV cache.
  var matmulFormat: FloatFormat {
    switch self {
    case .f32, .w16a16: .f32
    case .bf16, .int8, .w8a8: .bf16
    }
  }

  /// How to quantise a matrix that the file has as floats; nil: not at all.
  var quantization: QuantizationFormat? {
    switch self {
    case .f32, .bf16, .w16a16: nil
    case .int8, .w8a8: QuantizationFormat(bits: 8, block: 32, hasOffsets: false, scales: .f32)
    }
  }
}
