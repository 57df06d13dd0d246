import ArgumentParser
import Domain
import Formats
import Foundation
import HTTPClient
import Settings

/// Options for a run without a config file: models and images are given on the command line.
struct SettingsFromOptions: ParsableArguments {
  @Option(help: "The teacher: a model folder, GGUF file, Hub model ID or OpenAI-compatible URL.")
  var teacher: String?
  @Option(
    help: ArgumentHelp("The model name, if the endpoint serves several.", valueName: "name"))
  var teacherModel: String?
  @Option(
    help: ArgumentHelp("The endpoint's API key, as env:NAME or file:PATH.", valueName: "source")
  )
  var teacherApiKey: String?
  @Option(help: "The student: a model folder, GGUF file or Hub model ID.", completion: .file())
  var student: String?
  @Option(help: "The folder of images.", completion: .directory)
  var images: String?
  @Option(
    help: "A dataset of instructions (default: the teacher generates them).", completion: .file())
  var instructions: String?
  @Option(
    help: "Captioned images, for projector pretraining and for new instructions.",
    completion: .file())
  var captions: String?
  @Option(
    help: ArgumentHelp("Instructions that the teacher generates per image.", valueName: "count"))
  var instructionsPerImage = 3

  var isUsed: Bool { teacher != nil || student != nil || images != nil }

  private var isServer: Bool { teacher?.contains("://") == true }

  func validate() throws {
    try require("--instructions-per-image", instructionsPerImage, in: 1...100)
    if let teacher, !isServer { try requireModel("--teacher", teacher) }
    if let student { try requireModel("--student", student) }
    for (option, path) in [
      ("--images", images), ("--instructions", instructions), ("--captions", captions),
    ] {
      if let path { try requireFile(option, path) }
    }
  }

  /// The name of the only model that the teacher's endpoint serves.
  private func servedModel(at address: String) throws -> String {
    struct Listing: Decodable {
      struct Model: Decodable { var id: String }
      var data: [Model]
    }
    let key = try teacherApiKey.flatMap(KeySource.init(written:))?.read()
    let reply = try? httpGet(address.trimmingCharacters(in: ["/"]) + "/models", key: key)
    let names =
      (try? JSONDecoder().decode(Listing.self, from: reply?.data ?? Data()))?.data.map(\.id) ?? []
    if names.count == 1, names[0].utf8.count <= 1_024 { return names[0] }
    let found =
      reply == nil
      ? "does not answer"
      : names.isEmpty ? "lists none" : "has " + names.joined(separator: ", ").prefix(300)
    throw CommandError.usage(
      "choose a model with --teacher-model: the teacher's endpoint \(found)")
  }

  /// Writes a config file equivalent to the options into the run's folder.
  ///
  /// - Returns: the path of the config file.
  func write(into folder: String) throws -> String {
    guard let teacher, let student, let images else {
      throw CommandError.usage("pass either --config, or --teacher, --student and --images")
    }
    let path = folder + "/cluster.yaml"
    let questions = "\(folder)/questions.json"
    // A resumed run does not wait for the teacher's endpoint here.
    let before = try? ClusterSettings.load(file: path).endpoints[.teacher]?.model
    let served = isServer ? try teacherModel ?? before ?? servedModel(at: teacher) : ""
    let text = try settings(teacher, student, images, questions: questions, served: served)
    if FileManager.default.fileExists(atPath: path) {
      // Compared after parsing: comd 1.0 wrote the same settings under other names.
      guard try ClusterSettings.load(file: path) == ClusterSettings.parse(text, file: path) else {
        throw CommandError.usage(
          "\(path) has other settings than these options; pass `--config \(path)` to use them")
      }
    } else {
      // Otherwise a misspelled or unsupported model name would be saved in the config file.
      for model in [teacher, student] where hubName(model) != nil {
        _ = try ModelConfig(folder: modelPath(model, weights: false))
      }
      try makeRunFolder(folder)
      try CommandLineTool.write(Data(text.utf8), toFile: path)
      log("comd: saved these options as \(path)")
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
    let key = try teacherApiKey.map { key in
      // Relative paths in a config file are resolved against its folder.
      let file = key.hasPrefix("file:") ? String(key.dropFirst("file:".count)) : nil
      let whole = file.map { "file:" + URL(fileURLWithPath: $0).standardizedFileURL.path }
      return ", api_key: \(try text(whole ?? key))"
    }
    let teacherLine =
      isServer
      ? "endpoint: \(try quoted(teacher)), model: \(try text(served))\(key ?? "")"
      : "path: \(try model(teacher))"
    let captionsLine = try captions.map { "\n  captions: \(try quoted($0))" } ?? ""
    let questionsLine =
      instructions == nil ? "\n  instructions_per_image: \(instructionsPerImage)" : ""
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
