import ArgumentParser
import Distillation
import Domain
import Formats
import Foundation
import Locations
import Settings
import Transformer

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
  @Option(
    help: ArgumentHelp(
      "Shrink the student to this image resolution, and train its vision encoder for it.",
      valueName: "pixels"))
  var resolution: Int?

  var isUsed: Bool { teacher != nil || student != nil || images != nil || resolution != nil }

  private var isServer: Bool {
    teacher.map { $0.contains("://") || KeySource(written: $0) != nil } == true
  }

  func validate() throws {
    try require("--instructions-per-image", instructionsPerImage, in: BootstrapPlan.perImageRange)
    if let teacher, !isServer { try requireModel("--teacher", teacher) }
    if let student { try requireModel("--student", student) }
    for (option, path) in [
      ("--images", images), ("--instructions", instructions), ("--captions", captions),
    ] {
      if let path { try requireFile(option, path) }
    }
  }

  /// Writes a config file equivalent to the options into the run's folder.
  ///
  /// - Returns: the path of the config file.
  func write(into folder: String) throws -> String {
    guard let teacher, let student, let images else {
      throw CommandError.usage("pass either --config, or --teacher, --student and --images")
    }
    let path = folder + "/cluster.yaml"
    // A resumed run does not wait for the teacher's endpoint here.
    let before = try? ClusterSettings.load(file: path)
    var server: String?
    if isServer {
      let saved = before?.endpoints[.teacher]
      let endpoint = try TeacherEndpoint(url: teacher, key: teacherApiKey, savedURL: saved?.url)
      let served = try teacherModel ?? saved?.model ?? endpoint.servedModel()
      server = try [("endpoint", endpoint.url), ("model", served), ("api_key", endpoint.key)]
        .compactMap { key, value in try value.map { "\(key): \(try yamlString($0))" } }
        .joined(separator: ", ")
    }
    let shrunk = resolution.map { "\(folder)/shrunk-\(runName(ofFolder: student))-\($0)" }
    var text = try settings(
      teacher, shrunk.map { absolutePath($0) } ?? student, images, in: folder, server: server)
    let isNew = !FileManager.default.fileExists(atPath: path)
    if isNew ? try distillsEncoder(of: student) : before?.encoderDistillation != nil {
      // Fine-tuning a distilled encoder on a few hundred answers made it worse: docs/results.md.
      text += "pretrain: { encoder_teacher: \(try quoted(model: student)) }\n"
      text += "finetune: { batch_size: 8 }\n"
    } else if resolution != nil {
      text += "finetune: { trainable: all, learning_rate: 5e-5, batch_size: 8, "
      text += "num_train_epochs: 2 }\n"
    }
    if !isNew {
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
      if let shrunk { try requireNew("--resolution", folder: shrunk, isModelFile) }
      let model = try resolution.map {
        try shrunkModel(student, resolution: $0, decoderLayers: nil)
      }
      try makeRunFolder(folder)
      if let model, let shrunk { try model.save(folder: shrunk) }
      try CommandLineTool.write(Data(text.utf8), toFile: path)
      log("comd: saved these options as \(path)")
    }
    return path
  }

  /// Whether the shrunk student can start by learning the image tokens of its original.
  private func distillsEncoder(of student: String) throws -> Bool {
    guard let resolution, captions == nil else { return false }
    // If the model cannot be shrunk, `shrunkModel` says why.
    guard let original = try ModelOutline(modelPath(student, weights: false)).vlm,
      let shrunk = try? original.shrunk(toResolution: resolution)
    else { return false }
    let config = ModelConfig.visionLanguage(shrunk)
    return (try? config.checkEncoder(against: .visionLanguage(original))) != nil
  }

  private func quoted(_ path: String) throws -> String { try yamlString(absolutePath(path)) }

  private func quoted(model name: String) throws -> String {
    try hubName(name) == nil ? quoted(name) : yamlString(name)
  }

  /// - Parameter server: the teacher's settings, if it is an endpoint.
  private func settings(
    _ teacher: String, _ student: String, _ images: String, in folder: String, server: String?
  ) throws -> String {
    let questions = "\(folder)/questions.json"
    let teacherLine = try server ?? "path: \(quoted(model: teacher))"
    let captionsLine = try captions.map { "\n  captions: \(try quoted($0))" } ?? ""
    let questionsLine =
      instructions == nil ? "\n  instructions_per_image: \(instructionsPerImage)" : ""
    return """
      # Written by `comd run` from its options. \"comd init\" writes a file with all settings.
      run: \(try yamlString(runName(ofFolder: folder)))
      models:
        teacher: { \(teacherLine) }
        student: { path: \(try quoted(model: student)) }
      data:
        instructions: \(try quoted(instructions ?? questions))
        images: \(try quoted(images))\(captionsLine)\(questionsLine)

      """
  }
}

/// A valid run name for a folder of any name: `Ubung-2` for `Übung 2`.
func runName(ofFolder folder: String) -> String {
  let name = URL(filePath: absolutePath(folder)).lastPathComponent
  let unaccented = name.decomposedStringWithCanonicalMapping.unicodeScalars.filter {
    !$0.properties.isGraphemeExtend
  }
  let words = String(unaccented).matches(of: /[A-Za-z0-9._-]+/).map(\.output)
  let valid = words.joined(separator: "-").drop { $0 == "." }.prefix(64)
  return valid.isEmpty ? "run" : String(valid)
}

/// A JSON string is also valid YAML.
private func yamlString(_ value: String) throws -> String {
  let encoder = JSONEncoder()
  encoder.outputFormatting = .withoutEscapingSlashes
  return String(decoding: try encoder.encode(value), as: UTF8.self)
}
