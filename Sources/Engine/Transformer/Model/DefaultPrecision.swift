public import ComdBasics
public import ComdKernels

extension ModelOutline {
  /// Models with fewer parameters stay in f32: the error of the other precisions was measured only
  /// on published models, which are larger.
  static let lowPrecisionParametersMin = 100_000_000

  /// The fastest precision that costs no measurable accuracy.
  ///
  /// - Parameters:
  ///   - allows8Bit: false for training, and if the model's scores are compared with published
  ///     ones.
  ///   - instructionSet: of the CPU that computes.
  /// - Precondition: this outline is for f32.
  public func defaultPrecision(allows8Bit: Bool, on instructionSet: InstructionSet) -> Precision {
    // Rounding the activations, too, would add to the error of a quantized file.
    if layout.count < Self.lowPrecisionParametersMin || isQuantized { return .f32 }
    return instructionSet.fastestPrecision(allows8Bit: allows8Bit)
  }

  /// The same for training, if the language model's own weights are frozen.
  public func defaultPrecisionForAdapters(on instructionSet: InstructionSet) -> Precision {
    let gainsFromIntegers = defaultPrecision(allows8Bit: true, on: instructionSet) == .w8a8
    // On arm64, 16-bit integers are no faster than floats.
    return gainsFromIntegers && instructionSet != .neonDotProduct
      ? .w16a16 : defaultPrecision(allows8Bit: false, on: instructionSet)
  }
}

extension InstructionSet {
  fileprivate func fastestPrecision(allows8Bit: Bool) -> Precision {
    switch self {
    case .portable, .neon: .f32
    case .avx2, .avx512, .avx512vnni, .neonDotProduct: allows8Bit ? .w8a8 : .f32
    case .avx512bf16: allows8Bit ? .w8a8 : .bf16
    // w8a8 does not use the matrix unit.
    case .avx512amx: .bf16
    }
  }
}

/// The fastest precision on this machine. It suits a classifier of any size, whose heads are fitted
/// to features of that precision.
public func fastestPrecision(allows8Bit: Bool) -> Precision {
  (try? Compute())?.canReadQuantized == true
    ? InstructionSet.best.fastestPrecision(allows8Bit: allows8Bit) : .f32
}

/// `ModelOutline.defaultPrecision` of a model on this machine; f32 with the OpenBLAS backend, and
/// for unreadable files, which are reported when the model is loaded. Reads no weights.
public func defaultPrecision(ofModel path: String, allows8Bit: Bool) -> Precision {
  quantizableOutline(path)?.defaultPrecision(allows8Bit: allows8Bit, on: .best) ?? .f32
}

/// The same for `ModelOutline.defaultPrecisionForAdapters`.
public func defaultPrecisionForAdapters(ofModel path: String) -> Precision {
  quantizableOutline(path)?.defaultPrecisionForAdapters(on: .best) ?? .f32
}

private func quantizableOutline(_ path: String) -> ModelOutline? {
  (try? Compute())?.canReadQuantized == true ? try? ModelOutline(path) : nil
}
