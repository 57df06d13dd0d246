import ComdMessages
import ComdShapes
import ShapesTraining
import Testing

@Suite("The oracle")
struct OracleTests {
  /// The contents of the 3 × 3 cells, derived from the scene code alone.
  private func grid(_ scene: Scene) -> [[String]] {
    var cells = [[String]](repeating: [], count: 9)
    for field in scene.contentCode.split(separator: " ").dropFirst() where field.first != "~" {
      guard let cell = field.first?.wholeNumberValue else { continue }
      cells[cell].append(String(field.dropFirst()))
    }
    return cells
  }

  @Test("agrees with a brute-force search over the cells")
  func bruteForce() {
    for scene in scenes(1_000) {
      let cells = grid(scene)
      let all = cells.flatMap { $0 }
      #expect(scene.answer(to: Query(.countAll)) == .number(all.count))
      for colour in Colour.allCases {
        let here = all.filter { $0.dropFirst().hasPrefix(colour.word + ":") }
        #expect(scene.answer(to: Query(.countColour, [.colour(colour)])) == .number(here.count))
        #expect(
          scene.answer(to: Query(.remaining, [.colour(colour)])) == .number(all.count - here.count))
        let named = Argument.reference(Reference(colour: colour, form: nil))
        guard here.count == 1, let cell = cells.firstIndex(where: { $0.contains(here[0]) }) else {
          #expect(scene.answer(to: Query(.whereIs, [named])) == nil)
          continue
        }
        #expect(scene.answer(to: Query(.whereIs, [named])) == .place(Place.all[cell]))
        #expect(scene.answer(to: Query(.rowOf, [named])) == .row(cell / 3))
        #expect(scene.answer(to: Query(.columnOf, [named])) == .column(cell % 3))
        #expect(
          scene.answer(to: Query(.sizeOf, [named])) == .size(here[0].first == "b" ? .big : .small))
        let right = cell % 3 == 2 ? Answer.outside : .place(Place.all[cell + 1])
        #expect(scene.answer(to: Query(.moved, [named, .motion(.right)])) == right)
        let up = cell / 3 == 0 ? Answer.outside : .place(Place.all[cell - 3])
        #expect(scene.answer(to: Query(.moved, [named, .motion(.above)])) == up)
      }
      for shape in Shape.allCases {
        let here = all.filter { $0.contains(":" + shape.word) }
        #expect(scene.answer(to: Query(.countShape, [.shapes(shape)])) == .number(here.count))
        if here.count != 1 {
          #expect(scene.answer(to: Query(.colourOf, [.form(.shape(shape))])) == nil)
        }
      }
      for (cell, things) in cells.enumerated() where things.isEmpty {
        #expect(scene.answer(to: Query(.objectAt, [.place(Place.all[cell])])) == .nothing)
        #expect(scene.answer(to: Query(.colourAt, [.place(Place.all[cell])])) == nil)
      }
    }
  }

  @Test("matches the worked-out relations of one scene")
  func byHand() throws {
    let scene = try #require(
      Scene(code: "desert 0bred:circle 1sblue:square 5byellow:square 5spink:k! 6sred:7 ~0:1 +0"))
    let circle = Argument.form(.shape(.circle))
    let blue = Argument.reference(Reference(colour: .blue, form: nil))
    let k = Argument.form(.sign(.k))
    let seven = Argument.reference(Reference(colour: .red, form: .sign(.seven)))
    let yellow = Argument.reference(Reference(colour: .yellow, form: .shape(.square)))
    func answer(_ kind: QuestionKind, _ arguments: Argument...) -> String? {
      scene.answer(to: Query(kind, arguments))?.text
    }
    #expect(answer(.isRelated, circle, .relation(.left), blue) == "yes")
    #expect(answer(.isRelated, circle, .relation(.above), blue) == "no")
    #expect(answer(.sideOf, circle, .axis(.vertical), blue) == nil)
    #expect(answer(.sideOf, seven, .axis(.vertical), blue) == "below")
    #expect(answer(.neighbour, .relation(.right), circle) == "a small blue square")
    #expect(answer(.neighbour, .relation(.left), circle) == "nothing")
    #expect(answer(.neighbour, .relation(.above), seven) == "nothing")
    #expect(answer(.extreme, .superlative(.below)) == "a small red 7")
    #expect(answer(.extreme, .superlative(.left)) == nil)
    #expect(answer(.touches, blue, circle) == "yes")
    #expect(answer(.touchedBy, circle) == "a small blue square")
    #expect(answer(.touchedBy, k) == "nothing")
    #expect(answer(.inside, yellow) == "a small pink k")
    #expect(answer(.inside, k) == "nothing")
    #expect(answer(.objectAt, .place(Place(row: 1, column: 2))) == nil)
    #expect(answer(.moreThan, .colour(.red), .colour(.blue)) == "yes")
    #expect(answer(.moreThan, .colour(.blue), .colour(.pink)) == "no")
    #expect(answer(.sameColour, .form(.shape(.circle)), .form(.sign(.seven))) == "yes")
    #expect(answer(.mostCommon) == "red")
    #expect(answer(.readColour, .colour(.pink)) == "k")
    #expect(answer(.letterOrDigit, .colour(.red)) == "digit")
    #expect(answer(.countSigns) == "two")
    #expect(answer(.ground) == "sand")
    #expect(
      answer(.describe) == "the desert : at the top left a big red circle , at the top centre a "
        + "small blue square , at the middle right a big yellow square , at the middle right a "
        + "small pink k , at the bottom left a small red 7 . the red circle touches the blue "
        + "square . the pink k is inside the yellow square .")
  }

  @Test("scores a correct answer 10, a wrong one 1, and a partial one in between")
  func grades() throws {
    let scene = try #require(Scene(code: "sea 0bred:circle 4sblue:k 8bred:square +0"))
    let circle = Argument.form(.shape(.circle))
    let cases: [(Query, String, Int)] = [
      (Query(.sceneName), "the sea", 10), (Query(.sceneName), "desert", 1),
      (Query(.sceneName), "", 1),
      (Query(.whereIs, [circle]), "top left", 10),
      (Query(.whereIs, [circle]), "at the top right", 3),
      (Query(.whereIs, [circle]), "at the bottom right", 1), (Query(.countAll), "three", 10),
      (Query(.countAll), "four", 4), (Query(.countAll), "six", 1),
      (Query(.countAll), "three four", 5),
      (Query(.describeObject, [circle]), "a big red circle at the top left", 10),
      (Query(.describeObject, [circle]), "a red circle", 3),
    ]
    for (query, text, score) in cases {
      #expect(scene.score(text, to: query) == score, "\(query) \(text)")
    }
    let half = "the sea : at the top left a big red circle ."
    #expect((3...7).contains(scene.score(half, to: Query(.describe))))
    #expect(scene.score(scene.caption, to: Query(.describe)) == 10)
    #expect(scene.score("yes", to: Query(.describe)) == 1)
    let swapped = scene.caption.replacing("small blue k", with: "big blue k")
    #expect((7...9).contains(scene.score(swapped, to: Query(.describe))))
  }

  @Test("gives every true answer 10 and every mistake less, using the whole range of scores")
  func mistakes() {
    var random = SeededRandom(seed: 17)
    var heights: Set<Int> = []
    for scene in scenes(500) {
      for exercise in scene.exercises(8, of: QuestionKind.allCases, using: &random) {
        #expect(scene.score(exercise.answer.text, to: exercise.question.query) == 10)
        let wrong = scene.mistake(about: exercise, using: &random)
        let score = scene.score(wrong, to: exercise.question.query)
        heights.insert(score)
        #expect((1...9).contains(score), "\(exercise.answer.text) against \(wrong)")
      }
    }
    #expect(heights.count >= 7)
  }
}
