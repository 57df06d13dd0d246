public import ComdFormats
import ComdMessages
public import ComdShapes

/// How a scene is presented to a model.
public enum Sight: Hashable, Sendable {
  /// As its drawing.
  case drawing
  /// As words: nine slots, one for each cell, and no pixels.
  case words
}

extension Scene {
  func pixelValues(_ sight: Sight, _ tokenizer: Tokenizer) -> PixelValues {
    switch sight {
    case .drawing: drawing().pixelValues
    case .words: wordValues(tokenizer)
    }
  }

  /// The words of each cell, encoded as an image: in a cell's patch, value n is the weight of
  /// token n. `WordReader` converts this to the weighted sum of the token embeddings.
  private func wordValues(_ tokenizer: Tokenizer) -> PixelValues {
    let side = Drawing.side
    let patch = Drawing.cellSide
    var values = [Float](repeating: 0, count: 3 * side * side)
    for place in Place.all {
      for (word, weight) in weightedWords(at: place) {
        for token in tokenizer.encode(word) {
          let position = Int(token)
          let channel = position / (patch * patch)
          let y = place.row * patch + position / patch % patch
          let x = place.column * patch + position % patch
          values[(channel * side + y) * side + x] += weight
        }
      }
    }
    return PixelValues(channels: 3, height: side, width: side, values: values)
  }

  /// The words that describe a cell: its position in the image, the kind of scene, and its
  /// objects. Because their embeddings are summed, their order is lost; the words of an object
  /// inside another and the side of a touching neighbour therefore get half the weight.
  func weightedWords(at place: Place) -> [(word: String, weight: Float)] {
    var words: [(String, Float)] = [
      (Place.rowWords[place.row], 1), (Place.columnWords[place.column], 1), (kind.word, 1),
    ]
    let here = objects(at: place)
    if here.isEmpty { words.append(("nothing", 1)) }
    for object in here {
      let weight: Float = object.isInside ? 0.5 : 1
      if object.isInside { words.append(("inside", 1)) }
      for word in [object.size.word, object.colour.word, object.form.word] {
        words.append((word, weight))
      }
      if let other = toucher(of: object),
        let side = Direction.allCases.first(where: { place.neighbour($0) == other.place })
      {
        words += [("touching", 1), (side.word, 0.5)]
      }
    }
    return words
  }
}

extension Drawing {
  /// The same values as `worldImageProcessor` computes from the drawing's PNG.
  public var pixelValues: PixelValues {
    let count = Drawing.side * Drawing.side
    var values = [Float](repeating: 0, count: 3 * count)
    for pixel in 0..<count {
      for channel in 0..<3 {
        values[channel * count + pixel] = Float(bytes[pixel * 3 + channel]) / 63.75 - 2
      }
    }
    return PixelValues(channels: 3, height: Drawing.side, width: Drawing.side, values: values)
  }
}

// MARK: - The facts of a cell

/// The facts that can be true of one cell, each with a zero-based index.
///
/// The same facts label the patches when the vision tower is trained.
enum CellFact {
  static let scene = 0
  static let outer = scene + SceneKind.allCases.count
  static let inner = outer + objectFacts
  static let touching = inner + objectFacts
  static let count = touching + Direction.allCases.count

  /// Size, colour and form of one object.
  static let objectFacts = Size.allCases.count + Colour.allCases.count + Form.all.count
}

extension Scene {
  /// The indices of the facts that are true of a cell.
  func facts(at place: Place) -> [Int] {
    var facts = [CellFact.scene + kind.rawValue]
    for object in objects(at: place) {
      let start = object.isInside ? CellFact.inner : CellFact.outer
      facts.append(start + object.size.rawValue)
      facts.append(start + Size.allCases.count + object.colour.rawValue)
      let form = Form.all.firstIndex(of: object.form) ?? 0
      facts.append(start + Size.allCases.count + Colour.allCases.count + form)
      if let other = toucher(of: object),
        let side = Direction.allCases.first(where: { place.neighbour($0) == other.place })
      {
        facts.append(CellFact.touching + side.rawValue)
      }
    }
    return facts
  }
}
