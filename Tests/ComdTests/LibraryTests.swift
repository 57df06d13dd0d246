import Comd
import ComdPlatform
import ComdSettings
import ComdShapes
import ComdSharedRules
import ComdTaskRules
import Foundation
import TestSupport
import Testing

/// The settings of the whole process that a library could change.
private struct HostState: Equatable {
  var fileMask: mode_t
  var signalHandlers: [UInt]
  var openFilesLimit: rlim_t
  var environment = ProcessInfo.processInfo.environment
  var workingDirectory = FileManager.default.currentDirectoryPath

  init() {
    fileMask = umask(0)
    umask(fileMask)
    signalHandlers = (SIGHUP...SIGSYS).map { number in
      var action = sigaction()
      sigaction(number, nil, &action)
      return unsafeBitCast(action.__sigaction_handler, to: UInt.self)
    }
    var limit = rlimit()
    getrlimit(__rlimit_resource_t(RLIMIT_NOFILE.rawValue), &limit)
    openFilesLimit = limit.rlim_cur
  }
}

@Suite("The library", .timeLimit(.minutes(20)))
struct LibraryTests {
  private let folder: TemporaryFolder
  private var options: RunOptions

  init() throws {
    folder = try TemporaryFolder()
    try Tutorial.write(to: folder.path)
    options = RunOptions(
      teacher: Teacher(folder.path("teacher")), images: folder.path("new-photos"),
      prompt: "what covers the ground ?", choices: ["sand", "water", "grass", "stars"])
    options.student = folder.path("student")
    options.learningRate = 1e-3
  }

  @Test("trains, resumes after a cancellation and predicts, and leaves its host process unchanged")
  func hostProcess() async {
    // Other tests change the state of the process that they share.
    await #expect(processExitsWith: .success) {
      umask(0o022)
      let before = HostState()
      try await LibraryTests().runAndPredict()
      #expect(HostState() == before)
    }
  }

  private func runAndPredict() async throws {
    let (training, began) = AsyncStream<Void>.makeStream()
    let first = try await Run(options, folder: folder.path("run")) { event in
      if case .info(let message) = event, message.contains("fine-tuning") { began.finish() }
    }
    let interrupted = Task { try await first.start(threads: 1) }
    for await _ in training {}
    interrupted.cancel()
    guard case .failure(ComdError.stopped) = await interrupted.result else {
      Issue.record("the run was not stopped")
      return
    }

    let phases = Mutex<Set<String>>([])
    @Sendable func note(_ event: Comd.Event) {
      if case .progress(let update) = event { phases.withLock { _ = $0.insert(update.phase) } }
    }
    let result = try await Run(options, folder: folder.path("run"), onEvent: note).start(workers: 2)
    #expect(result.verdict?.beatsMajority == true && !phases.withLock(\.isEmpty))
    #expect(FileManager.default.fileExists(atPath: folder.path("run/report.html")))
    let attributes = try FileManager.default.attributesOfItem(atPath: folder.path("run"))
    #expect(attributes[.posixPermissions] as? Int == 0o700)

    let student = try await Student.load(result.student, options: .init(threads: 1), onEvent: note)
    let paths = (0..<100).map { folder.path(String(format: "photos/%03d.png", $0)) }
    let all = try await student.predict(imagesAt: paths + [folder.path("labels.csv")])
    #expect(phases.withLock { $0.contains("predicting") })
    let labels = try String(contentsOfFile: folder.path("labels.csv"), encoding: .utf8)
    let correct = try zip(paths, all).count { path, result in
      labels.contains("\(path.suffix(7)),\(try result.get().answer)\n")
    }
    // Guessing gets 25.
    #expect(correct > 45)
    #expect(try await student.predict(imageAt: paths[7]) == all[7].get())
    let data = try Data(contentsOf: URL(filePath: paths[9]))
    #expect(try await student.predict(image: data) == all[9].get())
    guard case .failure(.unanswered(let reason)) = all[100] else {
      Issue.record("\(all[100])")
      return
    }
    #expect(reason.contains("labels.csv"))
  }

  @Test(
    "refuses unusable options by their keys and Swift names, before it creates the run's folder")
  func invalidOptions() async throws {
    let changes: [(key: String, message: String, (inout RunOptions) -> Void)] = [
      ("finetune.learning_rate", "learningRate`: invalid value '7.0'", { $0.learningRate = 7 }),
      ("data.images", "`images`: there is no file or folder", { $0.images = "/nowhere" }),
      ("method.iterations", "`iterations`: invalid value", { $0.iterations = -1 }),
      ("task.choices", "`choices`: only for a run with `prompt`", { $0.prompt = nil }),
      ("models.teacher.model", "`teacher.servedModel`: only", { $0.teacher.servedModel = "m" }),
      ("data.instructions_per_image", "without `prompt`", { $0.instructionsPerImage = 2 }),
      ("method.preset", "`preset`: only for a run without `prompt`", { $0.preset = .paper }),
      (
        "models.teacher", "secret", { $0.teacher = Teacher("http://me:madeUp01234@127.0.0.1:1/v1") }
      ),
    ]
    for (key, message, change) in changes {
      var options = options
      change(&options)
      let error = await #expect(throws: ComdError.self) {
        try await Run(options, folder: folder.path("run"))
      }
      guard case .invalidSettings(let found) = error, let reason = error?.description else {
        Issue.record("\(message): \(String(describing: error))")
        continue
      }
      #expect(found.problems.map(\.key) == [key])
      #expect(reason.contains(message) && !reason.contains("madeUp") && !reason.contains(" --"))
    }
    #expect(!FileManager.default.fileExists(atPath: folder.path("run")))
  }

  @Test("refuses to label without a prompt, or with a target that is not a fraction")
  func invalidLabeling() async {
    let output = folder.path("a.jsonl")
    let message = "--agreement and --recall take fractions from 0.01 to 0.9999"
    await #expect(throws: ComdError.invalidInput(message)) {
      try await label(options, to: output, agreement: 95)
    }
    let noPrompt = SettingsError(key: "task.prompt", "labeling needs one")
    await #expect(throws: ComdError.invalidSettings(noPrompt)) {
      try await label(
        RunOptions(teacher: options.teacher, images: folder.path("photos")), to: output)
    }
  }

  @Test("refuses to create a run among other files in a folder that other users can read")
  func sharedFolder() async throws {
    try folder.write("shared/notes.txt", "mine")
    chmod(folder.path("shared"), 0o755)
    let error = await #expect(throws: ComdError.self) {
      try await Run(options, folder: folder.path("shared"))
    }
    #expect(error?.description.hasPrefix("other users can access") == true)
    let names = try FileManager.default.contentsOfDirectory(atPath: folder.path("shared"))
    #expect(names == ["notes.txt"])
  }

  @Test("loads only a student as a student")
  func noStudent() async {
    for name in ["teacher", "nowhere/at/all"] {
      let error = await #expect(throws: ComdError.self) {
        try await Student.load(folder.path(name))
      }
      guard case .invalidInput = error else {
        Issue.record("\(name): \(String(describing: error))")
        continue
      }
    }
  }
}
