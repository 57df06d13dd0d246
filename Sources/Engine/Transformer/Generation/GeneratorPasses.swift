import ComdBasics
import ComdFormats
import ComdKernels

// MARK: - Prompts

extension Generator {
  /// Checks an input and loads those of its images whose features are not cached.
  /// - Throws: `InputError`, and errors from loading an image.
  func prompt(of input: ModelInput) throws -> PreparedPrompt {
    try model.check(input.segments, images: input.images.count)
    var prompt = PreparedPrompt()
    for segment in input.segments {
      switch segment {
      case .token(let token): prompt.append(token)
      case .image(let index):
        let prepared = try features.prepare(input.images[index], for: model)
        prompt.append(prepared, number: images.number(of: prepared.key))
      }
    }
    return prompt
  }

  /// The embeddings of an image: (levels, tokens, hiddenSize).
  private func projected(_ prepared: PreparedImage, cost: inout WorkCost) -> FloatBuffer {
    guard let tower, let projector else { preconditionFailure("admitted without a tower") }
    switch prepared.source {
    case .computed(let kept): return kept
    case .pixels(let pixels, let grid):
      if let key = prepared.key, let kept = features.features(of: key) {
        return kept.features
      }
      var stopwatch = Stopwatch()
      cost.imagesCached = max(0, cost.imagesCached - 1)
      let layout = prepared.layout
      let width = projector.levels * projector.outputs
      let embeddings = FloatBuffer(zeros: layout.rows * width)
      arena.scope {
        let state = tower.frozenForward([pixels], grids: [grid], cost: &cost)
        let selected = projector.selectFeatures(state)
        let projected = arena.floats(layout.features * width)
        _ = projector.forward(selected, into: projected)
        var rows = PackedSamples()
        rows.append(PackedSamples.PlacedImage(features: 0..<layout.features, layout: layout))
        rows.embed(
          into: embeddings.split(into: projector.levels), projected: projected, decoder, projector)
      }
      cost.towerSeconds += stopwatch.lap()
      if let key = prepared.key { features.keep(embeddings, layout, of: key) }
      return embeddings
    }
  }

  /// Embeds the next tokens of a prompt; a chunk may begin or end within an image.
  ///
  /// - Parameter levels: (tokens, hiddenSize) each. Tokens are written into the first only.
  private func embedPrompt(_ place: Int, into levels: [FloatBuffer]) {
    let columns = decoder.columns
    let wanted = requests[place].length..<requests[place].length + levels[0].count / columns
    var row = 0
    for (index, part) in requests[place].prompt.parts.enumerated() {
      let rows = row..<row + part.rows
      row = rows.upperBound
      guard rows.overlaps(wanted) else { continue }
      let taken = rows.clamped(to: wanted)
      func values(_ range: Range<Int>, from first: Int) -> Range<Int> {
        (range.lowerBound - first) * columns..<(range.upperBound - first) * columns
      }
      let target = values(taken, from: wanted.lowerBound)
      switch part {
      case .token(let token): decoder.embed([token], into: levels[0][target])
      case .image(var prepared):
        let embeddings = projected(prepared, cost: &requests[place].cost)
        for (x, source) in zip(levels, embeddings.split(into: levels.count)) {
          x[target].copy(from: source[values(taken, from: rows.lowerBound)])
        }
        // The next chunk may need the rest.
        prepared.source = .computed(embeddings)
        requests[place].prompt.parts[index] = .image(prepared)
      }
    }
  }
}

// MARK: - Passes

extension Generator {
  typealias Outcome = (id: Int, result: Result<GeneratedAnswer, any Error>)

  func answer(at place: Int, _ stop: StopReason) -> GeneratedAnswer {
    let request = requests[place]
    return GeneratedAnswer(
      tokens: request.tokens, stop: stop, promptTokens: request.prompt.rows,
      logprobs: request.logprobs, choices: request.choices)
  }

  /// Runs all layers over the parts' tokens, then samples a token for each complete prompt.
  /// - Returns: the requests that ended.
  func run(_ parts: [StepScheduler.Part]) -> [Outcome] {
    guard !parts.isEmpty else { return [] }
    arena.reset()
    let columns = decoder.columns
    let count = parts.reduce(0) { $0 + $1.rows } * columns
    let levels = (0..<(projector?.levels ?? 1)).map { _ in arena.floats(count) }
    for x in levels.dropFirst() { x.fill(0) }
    batch.removeAll()
    positions.rows.removeAll(keepingCapacity: true)
    var predicted: [(place: Int, row: Int32)] = []
    for part in parts {
      guard let place = place(of: part.id) else { preconditionFailure("no request \(part.id)") }
      let first = positions.rows.count
      let rows = levels.map { $0.rows(first..<first + part.rows, of: columns) }
      if requests[place].isReading {
        embedPrompt(place, into: rows)
      } else {
        decoder.embed(requests[place].tokens.suffix(1), into: rows[0])
      }
      let start = requests[place].length
      for row in start..<start + part.rows {
        positions.rows.append(requests[place].prompt.positions[row])
      }
      extend(place, by: part.rows)
      let pages = requests[place].pages.map { pool.memory($0) }
      batch.append(pages: pages, length: requests[place].length, newRows: part.rows)
      if !requests[place].isReading { predicted.append((place, Int32(first + part.rows - 1))) }
    }
    batch.lookahead = positions.lookahead
    var stopwatch = Stopwatch()
    let output = runLayers(levels[0], decoder.rows(at: positions, embedded: levels))
    let secondsPerRow = stopwatch.lap() / Double(positions.rows.count)
    for part in parts {
      guard let place = place(of: part.id) else { continue }
      requests[place].charge(rows: part.rows, secondsPerRow: secondsPerRow, model.text)
      if requests[place].tokens.isEmpty, requests[place].sharesPrompt { share(place) }
    }
    let ended = sample(predicted, from: output)
    let seconds = stopwatch.lap()
    for (place, _) in predicted {
      requests[place].cost.headSeconds += seconds / Double(predicted.count)
      requests[place].cost.operations += model.text.headOperations
    }
    return ended
  }

  /// - Parameter x: (tokens, hiddenSize), overwritten.
  /// - Returns: (tokens, hiddenSize), the last layer's output.
  private func runLayers(_ x: FloatBuffer, _ rows: DecoderRows) -> FloatBuffer {
    var current = x
    var next = arena.floats(x.count)
    for index in decoder.weights.layers.indices {
      let shape = decoder.attention(in: index).shape
      arena.scope {
        _ = decoder.forward(index, current, into: next, rows) { out, q, k, v in
          attentionOverPages(
            into: out, q: q, k: k, v: v, batch, layer: index, shape, on: compute)
        }
      }
      swap(&current, &next)
    }
    return current
  }

  /// Samples the next token of each request from the hidden state of its last position.
  private func sample(
    _ predicted: [(place: Int, row: Int32)], from x: FloatBuffer
  ) -> [Outcome] {
    guard !predicted.isEmpty else { return [] }
    let last = arena.floats(predicted.count * decoder.columns)
    gatherRows(into: last, x, ids: predicted.map(\.row), columns: decoder.columns)
    let vocabulary = model.text.vocabularySize
    let logits = arena.floats(predicted.count * vocabulary)
    decoder.head(last, into: logits, rows: predicted.count)
    var best = [Int32](repeating: 0, count: predicted.count)
    argmaxRows(into: &best, logits, columns: vocabulary, on: compute)
    let bestLogprobs = logSoftmax(logits, at: best, on: compute)
    var ended: [Outcome] = []
    for (index, (place, _)) in predicted.enumerated() {
      let largest = Double(logits[index * vocabulary + Int(best[index])])
      guard largest.isFinite, bestLogprobs[index].isFinite else {
        ended.append((requests[place].id, .failure(NotFinite())))
        continue
      }
      let row = logits[index * vocabulary..<(index + 1) * vocabulary]
      let candidates = requests[place].candidates
      if !candidates.isEmpty {
        var answer = GeneratedAnswer(
          tokens: [], stop: .maxTokens, promptTokens: requests[place].prompt.rows)
        answer.probabilities = logProbabilities(of: candidates, in: row, best: best[index])
        ended.append((requests[place].id, .success(answer)))
        continue
      }
      let token = requests[place].sample(row, best: best[index], &weights)
      requests[place].prompt.parts.removeAll()
      let count = requests[place].request.topLogprobsCount
      if count > 0, !requests[place].request.stops.contains(token) {
        requests[place].choices.append(
          tokenChoice(token, in: row, best: best[index], count: count))
      }
      let logprob = bestLogprobs[index] + (Double(row[Int(token)]) - largest)
      if let stop = requests[place].accept(token, logprob: logprob, contextMax: contextMax) {
        ended.append((requests[place].id, .success(answer(at: place, stop))))
      }
    }
    return ended
  }
}
