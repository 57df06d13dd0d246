/// What an adapter adds to a weight W (out, in), which is applied whenever W is decoded.
///
/// - Source: Hu et al. 2021, arXiv:2106.09685; for DoRA, Liu et al. 2024, arXiv:2402.09353.
struct LoRAUpdate: Sendable {
  let rank: Int
  /// (rank, in)
  let a: [Float]
  /// (out, rank), multiplied by the adapter's scale.
  let b: [Float]
  /// DoRA: the norm that each row gets, (out).
  let magnitudes: [Float]?

  var columns: Int { a.count / rank }

  /// Merges the update into whole rows of W. The result does not depend on how rows are grouped.
  func apply(to values: inout MutableSpan<Float>, firstRow: Int) {
    let columns = columns
    unsafe values.withUnsafeMutableBufferPointer { values in
      unsafe a.withUnsafeBufferPointer { a in
        for index in 0..<values.count / columns {
          let row = unsafe UnsafeMutableBufferPointer(
            rebasing: values[index * columns..<(index + 1) * columns])
          for k in 0..<rank {
            unsafe addScaled(
              b[(firstRow + index) * rank + k],
              UnsafeBufferPointer(rebasing: a[k * columns..<(k + 1) * columns]), to: row)
          }
          guard let magnitudes else { continue }
          let norm = unsafe dot(UnsafeBufferPointer(row), UnsafeBufferPointer(row)).squareRoot()
          let factor = norm > 0 ? magnitudes[firstRow + index] / norm : 0
          for column in 0..<columns { unsafe row[column] *= factor }
        }
      }
    }
  }
}

extension TensorStore {
  /// These tensors with a PEFT adapter applied: its LoRA matrices are merged on reading, and the
  /// tensors that it stores whole (`modules_to_save`, biases) replace those of the base model.
  ///
  /// - Parameters:
  ///   - tied: the names of the embedding and the LM head, if they are one tensor. An adapter that
  ///     changes either separates them, as in PEFT: the result then has both.
  ///   - canonical: translates a name in `transformers` into a name of this store.
  /// - Throws: `FormatError` for any tensor of the adapter that does not fit the base model.
  public func adapted(
    by config: AdapterConfig, tied: (embedding: String, head: String)?,
    canonical: (String) -> String?
  ) throws(FormatError) -> TensorStore {
    let adapter = try TensorStore(adapter: config)
    var entries = entries
    if let tied { entries[tied.head] = entries[tied.embedding] }
    var isUntied = false
    var modules: [String: [AdapterPart: String]] = [:]
    func target(_ name: String, of tensor: String) throws(FormatError) -> (String, Entry) {
      guard let name = canonical(name), let entry = entries[name] else {
        throw adapter.mismatch(tensor, .unsupported(found: "no such layer in the base model"))
      }
      if name == tied?.embedding || name == tied?.head { isUntied = true }
      return (name, entry)
    }
    for tensor in adapter.names {
      let prefix = "base_model.model."
      let name = tensor.hasPrefix(prefix) ? String(tensor.dropFirst(prefix.count)) : tensor
      if let part = AdapterPart.allCases.first(where: { name.hasSuffix($0.rawValue) }) {
        modules[String(name.dropLast(part.rawValue.count)), default: [:]][part] = tensor
        continue
      }
      let (own, old) = try target(name.replacing(".base_layer.", with: "."), of: tensor)
      let new = try adapter.entry(tensor)
      guard new.shape == old.shape else {
        throw adapter.mismatch(
          tensor, .wrongShape(found: new.shape),
          expected: "the base model's shape \(old.shape); a resized vocabulary is not supported")
      }
      entries[own] = new
      // The layer under a LoRA adapter is still tied.
      if let tied, own == tied.embedding, name.contains(".base_layer.") { entries[tied.head] = new }
    }
    for (module, parts) in modules.sorted(by: { $0.key < $1.key }) {
      let (name, weight) = try target(module + ".weight", of: parts.values.min() ?? module)
      entries[name]?.update = try adapter.update(of: module, parts, weight.shape, config)
    }
    if let tied, !isUntied { entries[tied.head] = nil }
    return TensorStore(origin: origin, entries: entries)
  }

  private init(adapter config: AdapterConfig) throws(FormatError) {
    let path = config.folder + "/" + AdapterConfig.weightsName
    guard isThere(path) else {
      throw FormatError(
        file: config.folder, subject: AdapterConfig.weightsName, problem: .missing,
        expected: "the adapter's weights in safetensors",
        remedy: "download it, or load the adapter with PEFT and save it again")
    }
    try self.init(safetensors: path)
    guard names.isEmpty else { return }
    throw FormatError(
      file: path, subject: "the adapter", problem: .malformed(found: "no tensors"),
      expected: "LoRA matrices", remedy: "save the adapter again")
  }

  /// Reads the tensors of one module. A convolution is treated as a matrix with one row per output.
  private func update(
    of module: String, _ parts: [AdapterPart: String], _ weight: [Int], _ config: AdapterConfig
  ) throws(FormatError) -> LoRAUpdate {
    let isEmbedding = parts[.embeddingA] != nil
    let wanted: Set<AdapterPart> =
      (isEmbedding ? Set([.embeddingA, .embeddingB]) : Set([.a, .b]))
      .union(config.usesDoRA ? [.magnitude] : [])
    guard Set(parts.keys) == wanted, !(isEmbedding && config.usesDoRA), weight.count >= 2,
      !weight.contains(0), !isEmbedding || weight.count == 2,
      let first = parts[.a] ?? parts[.embeddingA], let second = parts[.b] ?? parts[.embeddingB]
    else {
      throw mismatch(
        parts.values.min() ?? module, .unsupported(found: "other tensors for this layer"),
        expected: "lora_A and lora_B of a matrix and, with use_dora, a linear layer's magnitudes")
    }
    let stored = try shape(of: first).first ?? 0
    let rank = config.rank ?? min(max(stored, 1), AdapterConfig.ranks.upperBound)
    func values(_ name: String, _ wanted: [Int]) throws(FormatError) -> [Float] {
      let found = try shape(of: name)
      // Convolutions have further dimensions of size 1.
      guard found.filter({ $0 != 1 }) == wanted.filter({ $0 != 1 }) else {
        throw mismatch(
          name, .wrongShape(found: found),
          expected: "shape \(wanted), from the base model and the rank in adapter_config.json")
      }
      try checkNumbers(name, shape: found)
      return try floats(name)
    }
    let a: [Float]
    let b: [Float]
    if isEmbedding {
      // PEFT stores the factors of the table's transpose.
      a = transposed(try values(second, [weight[1], rank]), columns: rank)
      b = transposed(try values(first, [rank, weight[0]]), columns: weight[0])
    } else {
      a = try values(first, [rank] + weight.dropFirst())
      b = try values(second, [weight[0], rank])
    }
    var magnitudes: [Float]?
    if let name = parts[.magnitude] { magnitudes = try values(name, [weight[0]]) }
    let scale = config.scale(of: module, rank: rank)
    return LoRAUpdate(rank: rank, a: a, b: b.map { $0 * scale }, magnitudes: magnitudes)
  }

  private func mismatch(
    _ tensor: String, _ problem: FormatError.Problem,
    expected: String = "an adapter that was trained on this base model"
  ) -> FormatError {
    FormatError(
      file: origin, subject: "tensor \(tensor)", problem: problem, expected: expected,
      remedy: "check base_model_name_or_path in adapter_config.json, or merge the adapter with "
        + "PEFT's `merge_and_unload`")
  }
}

/// The tensors that PEFT adds to a module, by the ends of their names.
private enum AdapterPart: String, CaseIterable {
  case a = ".lora_A.weight"
  case b = ".lora_B.weight"
  case embeddingA = ".lora_embedding_A"
  case embeddingB = ".lora_embedding_B"
  case magnitude = ".lora_magnitude_vector"
}

/// - Parameter matrix: (rows, columns), row-major.
func transposed(_ matrix: [Float], columns: Int) -> [Float] {
  let rows = matrix.count / columns
  return matrix.indices.map { matrix[$0 % rows * columns + $0 / rows] }
}
