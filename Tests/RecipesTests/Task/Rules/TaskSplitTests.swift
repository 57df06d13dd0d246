import ComdFormats
import ComdMessages
import Foundation
import Testing

@testable import ComdSharedRules
@testable import ComdTaskRules

@Suite("The split of a task's images")
struct TaskSplitTests {
  private func request(_ names: [String], requests: Int = 1_000) -> SplitRequest {
    SplitRequest(names: names, requestsMax: requests, seed: 1)
  }

  /// A file's content is the number in its name: `a/7` and `b/7` are copies, `7~` is another
  /// encoding of 7, and `7!` is unreadable.
  private func draw(_ request: SplitRequest, onRead: @escaping () -> Void = {}) throws -> DrawnSplit
  {
    func content(of name: String) -> ImageContent? {
      onRead()
      if name.hasSuffix("!") { return nil }
      let digits = name.split(separator: "/").last?.filter(\.isNumber) ?? ""
      let number = UInt64(digits) ?? 0
      var random = SeededRandom(seed: number)
      let shift = name.hasSuffix("~") ? 2 : 0
      let pixels = (0..<12).map { _ in UInt8(random.below(250) + shift) }
      let image = Image(width: 2, height: 2, pixels: pixels)
      return (Digest(words: (number, UInt64(shift), 0, 0)), Thumbnail(image))
    }
    return try drawSplit(request, read: { $0.map(content) })
  }

  /// The answers that a run with this split has paid for.
  private func answers(of split: TaskSplit) -> [String: Digest] {
    let asked = split.evaluation + split.training.filter { $0.label == nil }
    return Dictionary(uniqueKeysWithValues: asked.map { ($0.name, $0.digest) })
  }

  private func names(_ range: Range<Int>) -> [String] { range.map { "\($0)" } }
  private func human(_ text: String) -> TaskSplit.Label { .init(text: text, isHuman: true) }

  @Test("accounts for every human label, also on near-duplicates of validation images")
  func unusedLabels() throws {
    let all = names(0..<100) + names(0..<100).map { $0 + "~" }
    var request = request(all)
    request.validationSize = 20
    request.labels = Dictionary(uniqueKeysWithValues: all.map { ($0, human("a")) })
    let drawn = try draw(request)
    let split = drawn.split
    let unused = drawn.unusedLabels
    #expect(!unused.isEmpty && unused.allSatisfy { $0.label == human("a") })
    #expect((split.evaluation + split.training + unused).map(\.name).sorted() == all.sorted())
  }

  @Test("stays within the limit on requests, and reads no more of a large folder than it uses")
  func limit() throws {
    var read = 0
    let split = try draw(request(names(0..<5_000), requests: 100), onRead: { read += 1 }).split
    #expect((split.validation.count, split.training.count, split.requests) == (25, 75, 100))
    #expect(read == 100 && split.unused == 4_900)
    #expect(split.validation.contains { Int($0.name) ?? 0 > 2_500 }, "a sample of all")
  }

  @Test("replaces unreadable images, and has no copy or other encoding on both sides")
  func duplicates() throws {
    let request = request((0..<60).flatMap { ["a/\($0)", "b/\($0)", "\($0)~", "\($0)!"] })
    let drawn = try draw(request)
    let split = drawn.split
    let (held, trained) = (split.evaluation.map(\.digest), split.training.map(\.digest))
    #expect(Set(held + trained).count == held.count + trained.count)
    #expect(held.count == 60 && !trained.isEmpty && split.unused == 0)
    #expect(Set(held.map(\.words.0)).isDisjoint(with: trained.map(\.words.0)))
    #expect(held.count + trained.count + drawn.excluded.count == 180)
  }

  @Test(
    "takes images that all look alike for duplicates only if their pixels are equal",
    arguments: [(80, 20, 60), (1, 0, 80)])
  func lookalikes(pages: Int, validation: Int, training: Int) throws {
    let drawn = try drawSplit(request(names(0..<80), requests: 100)) { names in
      names.map { name in
        var pixels = [UInt8](repeating: 255, count: 3 * 64)
        pixels[(Int(name) ?? 0) % pages] = 254
        let page = Image(width: 8, height: 8, pixels: pixels)
        return (Digest(words: (UInt64(name) ?? 0, 0, 0, 0)), Thumbnail(page))
      }
    }
    let split = drawn.split
    #expect(split.validation.count == validation && split.training.count == training)
    #expect(drawn.lookalikes == validation)
  }

  @Test("tells faint print on a white page from other print, but not from its recompressed copy")
  func faintPages() {
    func page(printAt start: Int, noise: Int = 0) -> Thumbnail {
      let pixels = (0..<768).map { 255 - ((start..<start + 48) ~= $0 ? 15 : 0) - $0 % 2 * noise }
      return Thumbnail(Image(width: 16, height: 16, pixels: pixels.map { UInt8($0) }))
    }
    #expect(!page(printAt: 96).resembles(page(printAt: 240)))
    #expect(page(printAt: 96).resembles(page(printAt: 96, noise: 3)))
  }

  /// Ten scenes with 16 images each, named `clipSCENE_NUMBER_rgb.png`.
  private func scenes(_ change: @escaping (Image, Int) -> [UInt8]) throws -> DrawnSplit {
    let scenes = (0..<10).map { priorImage(8 * $0 + 3) }
    return try drawSplit(request((0..<160).map { "clip\($0 / 16)_\($0 % 16)_rgb.png" })) { names in
      names.map { name in
        let numbers = name.split { !$0.isNumber }.compactMap { Int($0) }
        let pixels = change(scenes[numbers[0]], numbers[1])
        let digest = Digest(words: (UInt64(numbers[0]), UInt64(numbers[1]), 0, 0))
        return (digest, Thumbnail(Image(width: 256, height: 256, pixels: pixels)))
      }
    }
  }

  @Test(
    "keeps other exposures, and the frames of a video, on one side and in one group",
    arguments: [true, false])
  func groups(isVideo: Bool) throws {
    let drawn = try scenes { image, number in
      isVideo
        ? Array(image.pixels.dropFirst(12 * number) + image.pixels.prefix(12 * number))
        : image.pixels.map { UInt8(Int($0) * (14 + number * 7 % 16) / 30) }
    }
    let split = drawn.split
    let sides = [split.validation, split.training].map { Set($0.map(\.digest.words.0)) }
    #expect(sides[0].count == 3 && sides[1].count == 7 && sides[0].isDisjoint(with: sides[1]))
    #expect(Set(split.validation.map(\.group)).count == 3 && drawn.lookalikes == 0)
  }

  @Test("validates on no image that the student was trained on before")
  func trainedBefore() throws {
    var request = request(names(0..<100))
    request.trainedBefore = Set((0..<70).map { Digest(words: ($0, 0, 0, 0)) })
    let validation = try draw(request).split.validation
    #expect(validation.count == 25 && validation.allSatisfy { $0.digest.words.0 >= 70 })
  }

  @Test("records how its images look, so that darker ones are noticed and similar ones are not")
  func appearance() throws {
    func thumbnails(_ numbers: Range<Int>, divisor: UInt8 = 1) -> [Thumbnail] {
      numbers.map {
        Thumbnail(
          Image(width: 256, height: 256, pixels: priorImage(8 * $0).pixels.map { $0 / divisor }))
      }
    }
    let appearance = try #require(Appearance(thumbnails(0..<50)))
    #expect(appearance.differences(of: thumbnails(50..<66)).isEmpty)
    #expect(appearance.differences(of: thumbnails(50..<66, divisor: 3)).contains("are darker"))
  }

  @Test("notices when its folders are classes", arguments: [true, false])
  func classFolders(isGrouped: Bool) throws {
    let all = (0..<80).map { "\($0 % 4)/\($0)" }
    var request = request(all)
    request.grouping = isGrouped ? .folder : .auto
    for name in all { request.labels[name] = human(String(name.prefix(1))) }
    #expect(try draw(request).split.separatesLabels == isGrouped)
  }

  @Test("keeps each folder on one side")
  func folders() throws {
    var request = request((0..<240).map { "clip\($0 % 12)/\($0)" })
    request.grouping = .folder
    let split = try draw(request).split
    let sides = [split.validation, split.training].map { side in
      Set(side.map { $0.name.prefix { $0 != "/" } })
    }
    #expect(sides[0].count == 3 && sides[1].count == 9 && sides[0].isDisjoint(with: sides[1]))
  }

  @Test("holds out half of a few labels, and trains on the others without a request")
  func labels() throws {
    let plain = request(names(0..<5_000), requests: 400)
    var request = plain
    for name in names(100..<160) { request.labels[name] = human("a") }
    let split = try draw(request).split
    #expect(try split.validation.map(\.name) == draw(plain).split.validation.map(\.name))
    #expect(split.evaluation.count { $0.label != nil } == 30)
    #expect(split.training.count { $0.label != nil } == 30)
    #expect(split.evaluation.count + split.training.count == 430 && split.requests == 400)
  }

  @Test(
    "is the same with a run's imported answers, and takes no request", arguments: [0, 200, 400])
  func imported(limit: Int) throws {
    let before = try draw(request(names(0..<2_000), requests: 400)).split
    var next = request(names(0..<2_000), requests: limit)
    next.answered = answers(of: before)
    let drawn = try draw(next)
    #expect(drawn.split.validation == before.validation && drawn.split.training == before.training)
    #expect(drawn.split.requests == 0 && !drawn.reusesSelectedImages)
    #expect(drawn.split.hasSelectedImages == nil)
  }

  @Test("is the same, also in its order, if only some of a run's answers are imported")
  func partlyImported() throws {
    var next = request(names(0..<2_000), requests: 400)
    let before = try draw(next).split
    next.answered = answers(of: before).filter { $0.value.words.0.isMultiple(of: 2) }
    let split = try draw(next).split
    #expect(split.validation == before.validation && split.training == before.training)
    #expect(split.requests == 400 - next.answered.count)
  }

  @Test("counts imported answers toward a higher limit, and validates on no training image")
  func importedAndNew() throws {
    var next = request(names(0..<2_000), requests: 600)
    next.answered = try answers(of: draw(request(names(0..<2_000), requests: 400)).split)
    let split = try draw(next).split
    #expect((split.validation.count, split.training.count, split.requests) == (150, 450, 200))
    #expect(Set(split.validation.map(\.digest)).isDisjoint(with: split.training.map(\.digest)))
  }

  @Test("without requests trains on the corrections of imported answers")
  func corrections() throws {
    let before = try draw(request(names(0..<500), requests: 100)).split
    var next = request(names(0..<500), requests: 0)
    next.answered = answers(of: before)
    for item in before.training.prefix(10) { next.labels[item.name] = human("a") }
    let split = try draw(next).split
    #expect(split.validation == before.validation && split.labeled.isEmpty)
    #expect(split.training.count { $0.label != nil } == 10 && split.training.count == 75)
    #expect(split.requests == 0 && split.hasSelectedImages == nil)
  }

  @Test("trains on the imported images that another student has selected, and selects no more")
  func importedSelection() throws {
    var first = request(names(0..<2_000), requests: 400)
    first.method = Method(iterations: 2)
    let planned = try draw(first).split
    let selected = try #require(planned.candidates).suffix(try #require(planned.perIteration))
    let before = planned.including(Set(selected.map(\.digest)))
    var next = first
    next.answered = answers(of: before)
    let drawn = try draw(next)
    #expect(drawn.split.validation == before.validation)
    #expect(Set(drawn.split.training) == Set(before.training))
    #expect(drawn.split.requests == 0 && drawn.split.candidates == nil)
    #expect(drawn.reusesSelectedImages && drawn.split.hasSelectedImages == true)
  }

  @Test("ends its validation set before the first random image that it cannot pay for")
  func unaffordable() throws {
    let all = try draw(request(names(0..<400))).split
    var next = request(names(0..<400), requests: 0)
    next.answered = answers(of: all)
    next.answered[all.validation[30].name] = nil
    next.validationSize = 100
    let drawn = try draw(next)
    #expect(drawn.split.validation == Array(all.validation.prefix(30)))
    #expect(drawn.unaffordableValidation == 70)
    #expect(drawn.split.training.count == 369 && drawn.split.requests == 0)
  }

  @Test(
    "for labeling counts imported answers toward its first sample",
    arguments: [(100, 100), (400, 0)])
  func reusedForLabeling(answered: Int, requests: Int) throws {
    var next = request(names(0..<600), requests: 200)
    next.answered = try answers(of: draw(request(names(0..<answered))).split)
    (next.validationSize, next.candidateCount) = (0, 1_000)
    let split = try draw(next).split
    #expect(split.requests == requests && split.training.count == answered + requests)
    #expect(split.candidates?.count == 600 - answered - requests)
  }

  @Test("of imported answers keeps folders together, although the other run has not")
  func regrouped() throws {
    let first = request((0..<240).map { "clip\($0 % 12)/\($0)" })
    var next = first
    (next.answered, next.grouping) = (try answers(of: draw(first).split), .folder)
    let split = try draw(next).split
    #expect((split.validation.count, split.training.count, split.requests) == (60, 180, 0))
  }

  @Test(
    "is a fair sample of what is left after the validation images with errors were deleted",
    arguments: [false, true])
  func deleted(importsAnswers: Bool) throws {
    func isWrong(_ item: TaskSplit.Item) -> Bool { item.digest.words.0 % 5 == 0 }
    let first = request(names(0..<2_000), requests: 800)
    let before = try draw(first).split
    let deleted = Set(before.validation.filter(isWrong).map(\.name))
    var next = request(names(0..<2_000).filter { !deleted.contains($0) }, requests: 800)
    if importsAnswers { next.answered = answers(of: before).filter { !deleted.contains($0.key) } }
    let split = try draw(next).split
    #expect(split.validation.count == 200 && split.validation.count(where: isWrong) >= 22)
    #expect(Set(split.validation).intersection(before.validation).count < 40)
  }

  @Test("uses the images of a preview, also if the folder has changed since", arguments: [0, 1])
  func previewed(deleted: Int) throws {
    let first = request(names(0..<5_000), requests: 100)
    let before = try draw(first).split
    var next = request(names(deleted..<5_000), requests: 100)
    next.previewed = Set(before.validation.prefix(20).map(\.name))
    let split = try draw(next).split
    #expect(next.previewed.isSubset(of: (split.validation + split.training).map(\.name)))
    #expect(split.requests == 100 && (split == before) == (deleted == 0))
  }

  @Test("draws a larger validation set from the imported training images")
  func enlarged() throws {
    var next = request(names(0..<400), requests: 0)
    next.answered = try answers(of: draw(request(names(0..<400))).split)
    next.validationSize = 150
    let split = try draw(next).split
    #expect(split.validation.count == 150 && split.training.count == 250 && split.requests == 0)
    #expect(Set(split.validation.map(\.digest)).isDisjoint(with: split.training.map(\.digest)))
  }

  @Test("notes that labels have chosen some of its images")
  func chosenByLabels() throws {
    var corrected = request(names(0..<2_000), requests: 100)
    for name in names(0..<40) { corrected.labels[name] = human("a") }
    #expect(try draw(corrected).split.hasSelectedImages == true)
  }

  @Test("reports copies of an image that have different labels")
  func conflict() throws {
    var request = request(["a/1", "b/1", "c/1"])
    request.labels = ["a/1": human("x"), "b/1": human("y"), "c/1": human("x")]
    #expect(try draw(request).labelConflicts.map { [$0.name, $0.copy] } == [["b/1", "a/1"]])
  }

  @Test(
    "is not decoded with a number that is negative or absurdly large",
    arguments: [Int.min, -1, .max])
  func outOfRange(number: Int) throws {
    let intact = try draw(request(names(0..<20))).split
    func roundTrip(_ split: TaskSplit) throws -> TaskSplit {
      try JSONDecoder().decode(TaskSplit.self, from: JSONEncoder().encode(split))
    }
    #expect(try roundTrip(intact) == intact)
    let damages: [(inout TaskSplit) -> Void] = [
      { $0.perIteration = number }, { $0.images = number }, { $0.unused = number },
      { $0.requests = number }, { $0.validation[0].group = number },
    ]
    for damage in damages {
      var split = intact
      damage(&split)
      #expect(throws: DecodingError.self) { try roundTrip(split) }
    }
  }
}
