import ComdClients
import ComdFormats
import ComdMessages
import ComdPlatform
import ComdSettings
import ComdSharedRules
import ComdSharedSteps
import ComdStore
import ComdTaskRules
import Foundation
import TestSupport
import Testing

@testable import Comd

/// The upper 8 bits of these images are all equal. Only their temperature tells the classes apart.
@Suite("A task with thermal images", .timeLimit(.minutes(20)))
final class ThermalImageTests: Sendable {
  private static let models = repository.appending(path: "Models/shapes").path
  private static let (cold, warm) = (29_450, 29_600)

  private let folder: TemporaryFolder
  private let server: ScriptedServer
  private let warnings = Mutex<[String]>([])

  init() throws {
    folder = try TemporaryFolder()
    server = try ScriptedServer { _, body in
      let isWarm = try? Self.image(in: body).map { Self.brightness(of: $0) > 128 }
      return .json(completion(isWarm == true ? "warm" : "cold"))
    }
  }

  deinit { server.close() }

  private static func image(in request: String) throws -> Image? {
    guard let url = request.firstMatch(of: /data:image[^"]+/)?.output else { return nil }
    return try Image.decode(DataURL.decode(String(url)), name: "the request")
  }

  private static func brightness(of image: Image) -> Int {
    image.pixels.reduce(0) { $0 + Int($1) } / image.pixels.count
  }

  @discardableResult
  private func write(_ name: String, lowest: Int, seed: Int) throws -> String {
    let bytes = TIFFFile(width: 16, height: 16).bytes { x, y, _ in
      lowest + Int(checksum("\(seed) \(x / 4) \(y / 4) end".utf8) % 79)
    }
    return try folder.write(name, bytes)
  }

  private func writePhotos(_ count: Int) throws {
    for number in 0..<count {
      try write(
        "photos/\(number).tif", lowest: number % 2 == 0 ? Self.cold : Self.warm, seed: number)
    }
  }

  private var teacher: Teacher { Teacher(server.url, servedModel: "thermometer") }

  private var options: RunOptions {
    var options = RunOptions(
      teacher: teacher, images: folder.path("photos"), prompt: "Which?", choices: ["cold", "warm"])
    options.student = Self.models + "/teacher:16:1"
    options.calibrates = false
    options.grouping = Grouping.none
    return options
  }

  private var note: EventHandler {
    { [self] event in
      if case .warning(let message) = event { warnings.withLock { $0.append(message) } }
    }
  }

  private func hasWarned(_ text: String) -> Bool {
    warnings.withLock { $0.contains { $0.contains(text) } }
  }

  private func predictWithTeacher(_ imageOptions: ImageOptions = ImageOptions()) async throws {
    let (images, out) = (folder.path("photos"), folder.path("answers.jsonl"))
    var request = PredictionPlan.Request()
    request.task = ImageTask(prompt: "Which?", answer: .text)
    request.imageOptions = imageOptions
    request.files = (ImageInputs(folder: images), out)
    let plan = try PredictionPlan(
      teacher, asked: request, options: InferenceOptions(threads: 1), fallback: nil, Reporter(note))
    try await plan.predict(ImageInputs(folder: images), to: out, on: .thisProcess)
  }

  @Test(
    "shows teacher, student and fallback their contrast, by one rule that stays with the student")
  func run() async throws {
    try writePhotos(60)
    let run = try await Run(options, folder: folder.path("run"))
    let mapping = try #require(run.settings.task?.pixelMapping)
    #expect(mapping.range.low < Self.cold && mapping.range.count < 400)
    let result = try await run.start(threads: 1)
    let card = try String(contentsOfFile: result.student + "/README.md", encoding: .utf8)
    #expect(card.contains("colors - \(mapping.range.low)"))

    let student = try await Student.load(result.student, options: .init(threads: 1), onEvent: note)
    let cold = try write("cold.tif", lowest: Self.cold, seed: 100)
    let warm = try write("warm.tif", lowest: Self.warm, seed: 100)
    #expect(try await student.predict(imageAt: cold).answer == "cold")
    #expect(try await student.predict(imageAt: warm).answer == "warm")
    #expect(!hasWarned("clipped"))
    _ = try await student.predict(imageAt: write("photos/hot.tif", lowest: 30_000, seed: 1))
    #expect(hasWarned("hot.tif has values from"))

    // The fallback's audit sends the teacher one of every ten images.
    let fallback = Fallback(teacher, agreement: 0.5, answersFile: folder.path("fallback.jsonl"))
    let helped = try await Student.load(
      result.student, options: .init(threads: 1), fallback: fallback)
    let earlier = server.questions.count
    _ = try await helped.predict(imagesAt: (0..<10).map { folder.path("photos/\($0).tif") })
    let audited = try server.questions.dropFirst(earlier).compactMap(Self.image)
    #expect(!audited.isEmpty)
    for image in audited { #expect(Set(image.pixels).count > 4) }

    for number in 0..<20 { try write("photos/hot-\(number).tif", lowest: 30_000, seed: number) }
    let resumed = try await Run(options, folder: folder.path("run"))
    let next = try await Run(options, folder: folder.path("next"), resultsFrom: folder.path("run"))
    #expect(resumed.settings.task?.pixelMapping == mapping)
    #expect(next.settings.task?.pixelMapping == mapping)
  }

  private func optionsWithoutPrompt(about images: [String]) throws -> RunOptions {
    let lines = images.map { #"{"image": "\#($0)", "question": "what is it ?"}"# }
    var options = RunOptions(teacher: teacher, images: folder.path("photos"))
    options.instructions = try folder.write("questions.jsonl", lines.joined(separator: "\n"))
    options.student = Self.models + "/student"
    options.iterations = 1
    options.maxTeacherRequests = 40
    return options
  }

  @Test("without a prompt has the same rule, for the teacher, the student and its later use")
  func withoutPrompt() async throws {
    try writePhotos(12)
    let options = try optionsWithoutPrompt(about: (0..<12).map { "\($0).tif" })
    let result = try await Run(options, folder: folder.path("run")).start(threads: 1)
    let mapping = try #require(try ImageProcessor.find(in: result.student)?.pixelMapping)
    #expect(mapping.range.low < Self.cold && mapping.range.count < 400)
    let sent = try server.questions.compactMap(Self.image)
    #expect(sent.count { Set($0.pixels).count > 4 } >= 12)
    let card = try String(contentsOfFile: result.student + "/README.md", encoding: .utf8)
    #expect(card.contains("colors - \(mapping.range.low)"))
    #expect(PredictionPlan.Request().pixelMapping(for: nil, ofModelAt: result.student) == mapping)

    // A checkpoint is exported on top of this model.
    let store = try RunStore(reading: folder.path("run"))
    let base = try initialStudent(
      Self.models + "/student", as: #require(store.trainings().first).plan.model,
      inRun: store.folder)
    #expect(try ImageProcessor.find(in: base)?.pixelMapping == mapping)

    var flat = options
    flat.pixelRange = PixelRange.full
    let error = await #expect(throws: ComdError.self) {
      try await Run(flat, folder: folder.path("flat"))
    }
    #expect(error?.description.contains("are blank") == true)
  }

  @Test("changes nothing for a run whose instructions name only the 8-bit images beside them")
  func ordinaryImages() async throws {
    try writePhotos(12)
    let pixels = (0..<16 * 16 * 3).map { UInt8($0 % 251) }
    try folder.write("photos/a.png", Image(width: 16, height: 16, pixels: pixels).png())
    let run = try await Run(optionsWithoutPrompt(about: ["a.png"]), folder: folder.path("run"))
    #expect(run.settings.endpoints[.teacher]?.pixelMapping == .standard)
    #expect(run.settings.models.student.path == Self.models + "/student")
  }

  @Test("is labeled, and a rerun stops if the added images are blank, although they are a minority")
  func blankBatch() async throws {
    @discardableResult
    func labelPhotos() async throws -> LabelSummary {
      try await label(
        options, to: folder.path("labels.jsonl"), agreement: 0.8, threads: 1, onEvent: note)
    }
    try writePhotos(60)
    let summary = try await labelPhotos()
    #expect(summary.isCertified && summary.images == 60)
    #expect(summary.student == folder.path("labels.run/student"))
    let lines = try String(contentsOfFile: folder.path("labels.jsonl"), encoding: .utf8)
    #expect(lines.split(separator: "\n").count == 60)
    let requests = server.requests.count
    for number in 0..<10 { try write("photos/frozen-\(number).tif", lowest: 1_000, seed: number) }
    let error = await #expect(throws: ComdError.self) { try await labelPhotos() }
    #expect(error.map { "\($0)" }?.contains("10 of 10 sampled images") == true)
    #expect(error?.description.hasSuffix("pass `allowsBlankImages`") == true)
    #expect(server.requests.count == requests)
  }

  @Test("gives the rule that the user has chosen to local models, and saves the option")
  func localModels() async throws {
    try writePhotos(20)
    var options = options
    options.teacher = Teacher(Self.models + "/teacher")
    options.student = Self.models + "/student"
    options.pixelRange = PixelRange(low: 29_000, high: 30_000)
    let settings = try await Run(options, folder: folder.path("run")).settings
    for path in [settings.models.teacher.path, settings.models.student.path] {
      #expect(try ImageProcessor.find(in: path)?.pixelMapping.range.description == "29000-30000")
    }
    let saved = try RunSettings.load(file: folder.path("run/cluster.yaml"))
    #expect(saved.reading.imageOptions.pixelRange == PixelRange(low: 29_000, high: 30_000))
  }

  @Test("keeps the rule over reruns of predict, and reuses no answer of another rule")
  func predict() async throws {
    try writePhotos(4)
    try await predictWithTeacher()
    let levels = try server.questions.compactMap(Self.image).map(Self.brightness).sorted()
    try #require(levels.count == 4)
    #expect(levels[1] + 64 < levels[2])

    try write("photos/hot.tif", lowest: 30_000, seed: 1)
    try await predictWithTeacher()
    #expect(try server.questions.compactMap(Self.image).count == 5)
    #expect(hasWarned("1 of 1 checked images lose contrast"))

    try FileManager.default.removeItem(atPath: folder.path("answers.jsonl"))
    try await predictWithTeacher(ImageOptions(pixelRange: PixelRange(low: 29_000, high: 31_000)))
    #expect(try server.questions.compactMap(Self.image).count == 10)
  }

  @Test("stops before the first request if most images are blank, unless that is allowed")
  func blank() async throws {
    try writePhotos(16)
    var options = options
    options.pixelRange = PixelRange.full
    let ofRun = await #expect(throws: ComdError.self) {
      try await Run(options, folder: folder.path("run"))
    }
    let ofPredict = await #expect(throws: SettingsError.self) {
      try await predictWithTeacher(ImageOptions(pixelRange: .full))
    }
    for message in [ofRun?.description, ofPredict?.description] {
      #expect(message?.contains("16 of 16 sampled images") == true)
    }
    #expect(server.requests.isEmpty)

    options.allowsBlankImages = true
    _ = try await Run(options, folder: folder.path("run"))
    try await predictWithTeacher(ImageOptions(pixelRange: .full, allowsBlankImages: true))
    #expect(try server.questions.compactMap(Self.image).count == 16)
  }
}
