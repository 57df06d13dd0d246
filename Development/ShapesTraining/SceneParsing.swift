public import ComdShapes

extension Scene {
  /// Parses a scene's `code`; nil if it is invalid.
  public init?(code: String) {
    var fields = code.split(separator: " ")[...]
    guard let name = fields.popFirst(),
      let kind = SceneKind.allCases.first(where: { $0.word == name }),
      let last = fields.popLast(), last.first == "+", let jitter = UInt16(last.dropFirst())
    else { return nil }
    self.init(kind: kind, objects: [], jitter: jitter)
    if let field = fields.last, field.first == "~" {
      fields.removeLast()
      let numbers = field.dropFirst().split(separator: ":").compactMap { Int($0) }
      guard numbers.count == 2, numbers[0] < numbers[1], numbers[0] >= 0,
        numbers[1] < fields.count
      else { return nil }
      touching = Pair(numbers[0], numbers[1])
    }
    for field in fields {
      guard let object = SceneObject(code: field) else { return nil }
      objects.append(object)
    }
  }
}

extension SceneObject {
  fileprivate init?(code: Substring) {
    var rest = code
    let isInside = rest.last == "!"
    if isInside { rest.removeLast() }
    guard let digit = rest.popFirst(), let cell = digit.wholeNumberValue, cell < 9,
      let size = rest.popFirst(), size == "b" || size == "s"
    else { return nil }
    let words = rest.split(separator: ":")
    guard words.count == 2, let colour = Colour.allCases.first(where: { $0.word == words[0] }),
      let form = Form.all.first(where: { $0.word == words[1] })
    else { return nil }
    self.init(
      place: Place.all[cell], size: size == "b" ? .big : .small, colour: colour, form: form,
      isInside: isInside)
  }
}
