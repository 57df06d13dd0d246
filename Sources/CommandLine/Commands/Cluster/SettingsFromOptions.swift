public import ArgumentParser
import Datasets
import Distillation
import Domain
import Formats
import Foundation
import Locations
public import Settings
import Store
import Tasks
import Transformer

/// Options for a run without a config file: models and images are given on the command line.
struct SettingsFromOptions: ParsableArguments {
  @Option(help: "The teacher: a model folder, GGUF file, Hub model ID or OpenAI-compatible URL.")
  var teacher: String?
  @OptionGroup var endpoint: EndpointOptions
  @Option(
    help: ArgumentHelp(
      "The endpoint's prices for a million input and output tokens.", valueName: "in,out"))
  var teacherPrice: String?
  @Option(
    help: """
      The student: a model folder, GGUF file or Hub model ID (with --prompt, default: \
      \(TaskSettings.defaultStudent)).
      """,
    completion: .file())
  var student: String?
  @Option(help: "The folder of images.", completion: .directory)
  var images: String?
  @OptionGroup var asked: TaskOptions
  @Option(
    help: ArgumentHelp(
      "Human labels for some images: CSV, JSON Lines, or a folder of class folders. May be "
        + "repeated.",
      valueName: "path"), completion: .file())
  var labels: [String] = []
  @Option(
    help: ArgumentHelp(
      "The most requests that the teacher gets in the whole run, apart from retries of failed "
        + "ones (with --prompt, default: "
        + "\(TaskSettings.defaultMaxTeacherRequests)).",
      valueName: "count"))
  var maxTeacherRequests: Int?
  @Option(
    help: ArgumentHelp(
      "Rounds of asking the teacher and fine-tuning (default: \(Method().iterations); with "
        + "--prompt, 1).", valueName: "count"))
  var iterations: Int?
  @Option(
    help: ArgumentHelp(
      "How later iterations choose from the data that the limit does not cover (default: random).",
      valueName: "rule"))
  var selection: SelectionRule?
  @Option(
    help: ArgumentHelp(
      "Keep the images of each folder on one side of the validation split.", valueName: "folder"))
  var groupBy: String?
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
      "Shrink the student to this image resolution, and train its vision encoder for it; or "
        + "`original`. With --prompt, the default is half its own, where possible.",
      valueName: "pixels"))
  var resolution: TaskSettings.Resolution?
  @Option(
    help: ArgumentHelp(
      "The peak learning rate of fine-tuning (default: 2e-5; 5e-5 if all weights are trained).",
      valueName: "rate"))
  var learningRate: Double?

  var isUsed: Bool {
    teacher != nil || student != nil || images != nil || resolution != nil || asked.prompt != nil
      || hasTaskOptions || !loopSettings.isEmpty || learningRate != nil
  }

  private var hasTaskOptions: Bool {
    !labels.isEmpty || groupBy != nil || !asked.calibration
  }
  private var isServer: Bool { teacher.map(isEndpoint) == true }
  private var pixels: Int? { if case .pixels(let pixels) = resolution { pixels } else { nil } }
  private var prices: [Double]? {
    teacherPrice?.components(separatedBy: ",").map { Double($0) ?? -1 }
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
    for path in labels { try requireFile("--labels", path) }
    if let maxTeacherRequests {
      try require(
        "--max-teacher-requests", maxTeacherRequests, in: TaskSettings.maxTeacherRequestsRange)
    }
    if let iterations { try require("--iterations", iterations, in: 1...1_000) }
    if let learningRate, !(learningRate > 0 && learningRate <= 1) {
      throw ValidationError("--learning-rate must be above 0 and at most 1, such as 2e-5.")
    }
    if let groupBy, groupBy != "folder" { throw ValidationError("--group-by takes only `folder`.") }
    if let prices, !isServer || prices.count != 2 || !prices.allSatisfy((0...1e9).contains) {
      throw ValidationError(
        "--teacher-price takes two prices, such as 2.5,10, and needs a URL as --teacher.")
    }
    if asked.prompt != nil, instructions != nil {
      throw ValidationError("Pass --prompt or --instructions, not both.")
    }
    if asked.prompt == nil, hasTaskOptions {
      throw ValidationError(
        "--labels, --group-by and --no-calibration need --prompt. "
          + "With --config, set them in that file, under `task:`."
      )
    }
  }

  /// Writes a config file equivalent to the options into the run's folder.
  ///
  /// - Returns: the path of the config file.
  func write(into folder: String) throws -> String {
    let task = try asked.task()
    guard let teacher, let images,
      let student = student ?? (task == nil ? nil : TaskSettings.defaultStudent)
    else {
      throw CommandError.usage("pass --teacher and --images, and also --prompt or --student")
    }
    let path = folder + "/cluster.yaml"
    // A resumed run does not wait for the teacher's endpoint here.
    let before = try? ClusterSettings.load(file: path)
    var server: String?
    if isServer {
      let saved = before?.endpoints[.teacher]
      let named = endpoint.teacherModel
      let endpoint = try TeacherEndpoint(
        url: teacher, key: endpoint.teacherApiKey, savedURL: saved?.url)
      let served = try named ?? saved?.model ?? endpoint.servedModel()
      server = try [("endpoint", endpoint.url), ("model", served), ("api_key", endpoint.key)]
        .compactMap { key, value in try value.map { "\(key): \(try yamlString($0))" } }
        .joined(separator: ", ")
      if let prices { server? += ", price: { input: \(prices[0]), output: \(prices[1]) }" }
    }
    if let task {
      let text =
        try settings(teacher, student, images, in: folder, server: server) + text(of: task, student)
      try save(text, ofTask: path, in: folder, models: [teacher, student])
      return path
    }
    let shrunk = pixels.map { "\(folder)/shrunk-\(runName(ofFolder: student))-\($0)" }
    var text = try settings(
      teacher, shrunk.map { absolutePath($0) } ?? student, images, in: folder, server: server)
    let isNew = !FileManager.default.fileExists(atPath: path)
    text += loopSettings
    let isSmall = isNew ? hasFewSamples(images) : before?.minSteps.finetune != nil
    let smallBatches = fineTuning(["batch_size: 8"] + (isSmall ? ["min_steps: 15"] : []))
    if isNew ? try distillsEncoder(of: student) : before?.encoderDistillation != nil {
      // Fine-tuning a distilled encoder on a few hundred answers made it worse: docs/results.md.
      text += "pretrain: { encoder_teacher: \(try quoted(model: student)) }\n" + smallBatches
    } else if pixels != nil {
      text += fullFineTuning
    } else {
      text += isSmall ? smallBatches : fineTuning([])
    }
    if !isNew {
      // Compared after parsing: comd 1.0 wrote the same settings under other names.
      guard try ClusterSettings.load(file: path) == ClusterSettings.parse(text, file: path) else {
        throw CommandError.usage(
          "\(path) has other settings than these options; pass `--config \(path)` to use them")
      }
    } else {
      try requireSupported([teacher, student])
      if let shrunk { try requireNew("--resolution", folder: shrunk, isModelFile) }
      let model = try pixels.map {
        try shrunkModel(student, resolution: $0)
      }
      try makeRunFolder(folder)
      if let model, let shrunk { try model.save(folder: shrunk) }
      try CommandLineTool.write(Data(text.utf8), toFile: path)
      log("comd: saved these options as \(path)")
    }
    return path
  }

  /// Whether the default batch size of 16 would give an iteration fewer than about 20 steps.
  private func hasFewSamples(_ images: String) -> Bool {
    let count = (try? ImageListing(folder: images))?.images.count ?? 0
    return (1..<320).contains(count) || (maxTeacherRequests ?? .max) < 10_000
  }

  /// A task has its limit on requests under `task:`.
  private var loopSettings: String {
    let limit = asked.prompt == nil ? maxTeacherRequests : nil
    let values: [(String, Any?)] = [
      ("iterations", iterations), ("max_teacher_requests", limit), ("selection", selection),
    ]
    let members = values.compactMap { key, value in value.map { "\(key): \($0)" } }
    var text = members.isEmpty ? "" : "method: { \(members.joined(separator: ", ")) }\n"
    if let tokens = asked.maxTokens { text += "max_new_tokens: { answer: \(tokens) }\n" }
    return text
  }

  /// For a shrunk student whose encoder cannot be distilled.
  private var fullFineTuning: String {
    fineTuning(["trainable: all", "batch_size: 8", "num_train_epochs: 2"], defaultRate: 5e-5)
  }

  /// The section `finetune`, with these members and the learning rate.
  private func fineTuning(_ members: [String], defaultRate: Double? = nil) -> String {
    let members = members + ((learningRate ?? defaultRate).map { ["learning_rate: \($0)"] } ?? [])
    return members.isEmpty ? "" : "finetune: { \(members.joined(separator: ", ")) }\n"
  }

  /// Otherwise a misspelled or unsupported model name would be saved in the config file.
  private func requireSupported(_ models: [String]) throws {
    for model in models where hubName(model) != nil {
      _ = try ModelConfig(folder: modelPath(model, weights: false))
    }
  }

  /// Until a task's run has started, as after `--preview`, its options may change.
  private func save(_ text: String, ofTask path: String, in folder: String, models: [String]) throws
  {
    let settings = try ClusterSettings.parse(text, file: path)
    let fact = "options_config"
    if FileManager.default.fileExists(atPath: path) {
      if try ClusterSettings.load(file: path) == settings { return }
      let store = try? RunStore(reading: folder)
      guard try store?.phase() ?? .preparing == .preparing else {
        let changes = try changes(from: path, to: text)
        throw CommandError.usage(
          "\(folder) was started with other options (\(changes)). "
            + "To resume it, pass `--config \(path)`. To "
            + "train the next student with its answers and its validation set, add "
            + "`--results-from \(folder)` and another --dir")
      }
      guard try store?.fact(fact) == configText(path) else {
        throw CommandError.usage(
          "\(path) has other settings than these options; pass `--config \(path)` to use them")
      }
    }
    try settings.requireEnoughImages()
    try requireSupported(models)
    let store = try RunStore(folder: folder)
    defer { store.close() }
    try store.setFact(fact, text)
    try CommandLineTool.write(Data(text.utf8), toFile: path)
    log("comd: saved these options as \(path)")
  }

  /// The lines in which two configs differ, except an endpoint's, which may hold a secret.
  private func changes(from path: String, to text: String) throws -> String {
    let (old, new) = (try configText(path).split(separator: "\n"), text.split(separator: "\n"))
    return [("then", old, new), ("now", new, old)].map { time, own, other in
      let lines = own.filter { !other.contains($0) }.prefix(3).map {
        $0.contains("://") ? "an endpoint" : "`\($0.trimmingCharacters(in: .whitespaces))`"
      }
      return "\(time) \(lines.isEmpty ? "the default" : lines.joined(separator: ", "))"
    }.joined(separator: "; ")
  }

  private func text(of task: ImageTask, _ student: String) throws -> String {
    func list(_ texts: [String]) -> String? {
      texts.isEmpty ? nil : "[\(texts.joined(separator: ", "))]"
    }
    let choices = try list((task.choices?.names ?? []).map { try yamlString($0) })
    let (schema, files) = try (
      asked.schema.map { try quoted($0) }, list(labels.map { try quoted($0) })
    )
    let keys: [(String, String?)] = [
      ("prompt", try yamlString(task.prompt)), ("choices", choices), ("schema", schema),
      ("labels", files),
      ("max_teacher_requests", maxTeacherRequests?.description), ("group_by", groupBy),
      ("calibration", asked.calibration ? nil : "false"), ("resolution", resolution?.description),
    ]
    var text =
      "task:\n" + keys.compactMap { key, value in value.map { "  \(key): \($0)\n" } }.joined()
    text += loopSettings
    if let pixels, try !distillsEncoder(of: student),
      try pixels < ModelOutline(modelPath(student, weights: false)).vlm?.tower.imageSize ?? 0
    {
      return text + fullFineTuning
    }
    return text + fineTuning([])
  }

  /// Whether the shrunk student can start by learning the image tokens of its original.
  private func distillsEncoder(of student: String) throws -> Bool {
    guard let pixels, captions == nil else { return false }
    return try canDistillEncoder(of: modelPath(student, weights: false), at: pixels)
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
      instructions == nil && asked.prompt == nil
      ? "\n  instructions_per_image: \(instructionsPerImage)" : ""
    let instructionsLine =
      asked.prompt == nil ? "\n  instructions: \(try quoted(instructions ?? questions))" : ""
    return """
      # Written by `comd run` from its options. \"comd init\" writes a file with all settings.
      run: \(try yamlString(runName(ofFolder: folder)))
      models:
        teacher: { \(teacherLine) }
        student: { path: \(try quoted(model: student)) }
      data:\(instructionsLine)
        images: \(try quoted(images))\(captionsLine)\(questionsLine)

      """
  }
}

extension TaskSettings.Resolution: ExpressibleByArgument {
  public init?(argument: String) { self.init(argument) }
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
