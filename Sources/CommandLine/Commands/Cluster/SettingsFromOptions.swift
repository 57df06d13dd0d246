import ArgumentParser
import Domain
import Endpoints
import Formats
import Foundation
import Settings

/// A run without a settings file: models and images are named on the command line.
struct SettingsFromOptions: ParsableArguments {
  @Option(help: "The teacher: a model like the student, or the address of its server.")
  var teacher: String?
  @Option(
    help: ArgumentHelp("The teacher's name at its server, if that has several.", valueName: "name"))
  var teacherModel: String?
  @Option(
    help: ArgumentHelp("The key for the teacher's server: env:NAME or file:PATH.", valueName: "key")
  )
  var teacherKey: String?
  @Option(help: "The student: a folder, a GGUF file, or a name at the hub.", completion: .file())
  var student: String?
  @Option(help: "The folder of the pictures.", completion: .directory)
  var images: String?
  @Option(
    help: "Questions about the pictures (default: the teacher writes some).", completion: .file())
  var instructions: String?
  @Option(help: "Captions of pictures, for stage 1.", completion: .file())
  var captions: String?
  @Option(
    help: ArgumentHelp("Questions that the teacher writes about each picture.", valueName: "count"))
  var instructionsPerImage = 3

  var isUsed: Bool { teacher != nil || student != nil || images != nil }

  private var isServer: Bool { teacher?.contains("://") == true }

  func validate() throws {
    try require("--questions-each", instructionsPerImage, in: 1...100)
    if let teacher, !isServer { try requireModel("--teacher", teacher) }
    if let student { try requireModel("--student", student) }
    for (option, path) in [
      ("--images", images), ("--instructions", instructions), ("--captions", captions),
    ] {
      if let path { try requireFile(option, path) }
    }
  }

  /// The only model that the teacher's server has.
  private func servedModel(at address: String) throws -> String {
    struct Listing: Decodable {
      struct Model: Decodable { var id: String }
      var data: [Model]
    }
    let key = try teacherKey.flatMap(KeySource.init(written:))?.read()
    let reply = try? httpGet(address.trimmingCharacters(in: ["/"]) + "/models", key: key)
    let names =
      (try? JSONDecoder().decode(Listing.self, from: reply?.data ?? Data()))?.data.map(\.id) ?? []
    if names.count == 1, names[0].utf8.count <= 1_024 { return names[0] }
    let found =
      reply == nil
      ? "does not answer"
      : names.isEmpty ? "lists none" : "has " + names.joined(separator: ", ").prefix(300)
    throw CommandError.usage(
      "--teacher-model names the model at the teacher's server, which \(found)")
  }

  /// Writes the settings that the options stand for into the run's folder.
  ///
  /// - Returns: the path of the settings.
  func write(into folder: String) throws -> String {
    guard let teacher, let student, let images else {
      throw CommandError.usage("name --teacher, --student and --images, or the settings: --config")
    }
    let path = folder + "/cluster.yaml"
    let questions = "\(folder)/questions.json"
    // A run that is resumed does not wait for its teacher's server here.
    let before = try? ClusterSettings.load(file: path).endpoints[.teacher]?.model
    let served = isServer ? try teacherModel ?? before ?? servedModel(at: teacher) : ""
    let text = try settings(teacher, student, images, questions: questions, served: served)
    if FileManager.default.fileExists(atPath: path) {
      guard try Data(contentsOf: URL(filePath: path)) == Data(text.utf8) else {
        throw CommandError.usage(
          "\(path) has other settings than these options: `--config \(path)` uses them")
      }
    } else {
      // A name that is misspelt, or of a model that is not supported, would stay in the settings.
      for model in [teacher, student] where hubName(model) != nil {
        _ = try ModelConfig(folder: modelPath(model, weights: false))
      }
      try makeRunFolder(folder)
      try CommandLineTool.write(Data(text.utf8), toFile: path)
      log("comd: these options are now the settings in \(path)")
    }
    return path
  }

  private func settings(
    _ teacher: String, _ student: String, _ images: String, questions: String, served: String
  ) throws -> String {
    func quoted(_ path: String) throws -> String {
      let whole = path.contains("://") ? path : URL(fileURLWithPath: path).standardizedFileURL.path
      return try text(whole)
    }
    func text(_ value: String) throws -> String {
      let encoder = JSONEncoder()
      encoder.outputFormatting = .withoutEscapingSlashes
      return String(decoding: try encoder.encode(value), as: UTF8.self)
    }
    func model(_ name: String) throws -> String {
      try hubName(name) == nil ? quoted(name) : text(name)
    }
    let key = try teacherKey.map { key in
      // Relative paths in settings begin at the settings' folder.
      let file = key.hasPrefix("file:") ? String(key.dropFirst("file:".count)) : nil
      let whole = file.map { "file:" + URL(fileURLWithPath: $0).standardizedFileURL.path }
      return ", key: \(try text(whole ?? key))"
    }
    let teacherLine =
      isServer
      ? "endpoint: \(try quoted(teacher)), model: \(try text(served))\(key ?? "")"
      : "path: \(try model(teacher))"
    let captionsLine = try captions.map { "\n  captions: \(try quoted($0))" } ?? ""
    let questionsLine = instructions == nil ? "\n  questions_each: \(instructionsPerImage)" : ""
    return """
      # Written by `comd run` from its options. \"comd init\" writes a file with all settings.
      run: \(URL(fileURLWithPath: questions).deletingLastPathComponent().lastPathComponent)
      models:
        teacher: { \(teacherLine) }
        student: { path: \(try model(student)) }
      data:
        instructions: \(try quoted(instructions ?? questions))
        images: \(try quoted(images))\(captionsLine)\(questionsLine)

      """
  }
}
