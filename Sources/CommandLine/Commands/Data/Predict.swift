import ArgumentParser
import BlobStore
import ChatServer
import ChatTemplates
import CoordinatorRuntime
import Distillation
import Domain
import Executors
import Foundation
import Logging
import Kernels
import PromptEncoding
import RecipeFiles
import Settings
import Tasks
import Transformer

struct Predict: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    abstract: "Answer one prompt for every image of a folder.",
    discussion: """
      Writes one line of JSON per image. After an interruption, or after adding images, rerun the \
      same command: it answers only those that are missing. Files that cannot be read are skipped \
      and counted.

      A student of `comd run --prompt` knows its task, and its confidence is calibrated. Any other \
      model needs --prompt. With --choices, its answer is the most probable choice, corrected for \
      its bias toward some of the words. Do not list the choices in the prompt.

      Example:
        comd predict runs/first/student new-photos --out answers.jsonl
        comd predict runs/first/student new-photos --out answers.jsonl \\
          --fallback http://gpu-box:8000/v1 --agreement 0.95
        comd predict runs/first/student archive --out all.jsonl --cluster cluster/cluster.yaml
        comd predict models/teacher photos --prompt "Which material is this?" \\
          --choices glass,paper,metal --out labels.jsonl
      """)

  @Argument(help: "A model folder, PEFT adapter, GGUF file, Hub model ID or OpenAI-compatible URL.")
  var model: String
  @Argument(help: "The folder of images; subfolders are included.", completion: .directory)
  var images: String
  @Option(help: ArgumentHelp("The JSON Lines file to write.", valueName: "file"))
  var out: String
  @OptionGroup(title: "The task, unless the model has its own") var asked: TaskOptions
  @OptionGroup(title: "Teacher") var teacher: FallbackOptions
  @Option(help: "Use this many worker processes on this machine, instead of this process.")
  var workers: Int?
  @Option(
    help: ArgumentHelp(
      "Use the workers of a cluster: listen on the addresses of this config file, with the keys "
        + "beside it.",
      valueName: "config"), completion: .file())
  var cluster: String?
  @OptionGroup var computing: ComputeOptions

  func validate() throws {
    if !isEndpoint(model) { try requireModel("the model", model) }
    try requireFile("the folder of images", images)
    if ["csv", "tsv", "parquet", "xlsx"].contains(URL(filePath: out).pathExtension.lowercased()) {
      throw ValidationError("--out is written as JSON Lines: use a name such as answers.jsonl.")
    }
    if let workers { try require("--workers", workers, in: 1...256) }
    if let cluster { try requireFile("--cluster", cluster) }
    if [workers != nil, cluster != nil, isEndpoint(model)].count(where: \.self) > 1 {
      throw ValidationError("Pass only one of --workers, --cluster and the URL of an endpoint.")
    }
  }

  func run() async throws {
    let path = isEndpoint(model) ? nil : try modelPath(model)
    let (task, card) = try task(of: path)
    let endpoint = path == nil ? try EndpointSettings(model, teacher.endpoint) : nil
    let prompt =
      try path.map {
        let precision = computing.precision(of: $0, unless: card?.precision)
        return try task.prompt(forModel: $0, precision, isFineTuned: card != nil)
      } ?? task.prompt(in: .messages, .f32)
    let compute = try Compute(threads: computing.threads, isPinned: computing.pinsThreads)
    let fallback = try teacher.make(
      for: card.map { ($0, task) }, on: compute,
      keepingIn: (out as NSString).deletingPathExtension + ".teacher.jsonl")
    let scratch = try makeScratchFolder("predict")
    defer { try? FileManager.default.removeItem(atPath: scratch) }
    defer { liveLine.clear() }
    let folder = try FolderPrediction(
      of: images, to: out, settings: settings(prompt, path: path, endpoint: endpoint),
      scratch: scratch)
    if folder.missing == 0 { return }
    let calibrates = asked.calibration && card == nil
    @Sendable func predict(
      with generate: @escaping TaskModel.Generate,
      while serve: @escaping @Sendable () async throws -> Void,
      window: @escaping @Sendable () async -> Int = { 256 }
    ) async throws {
      let model = TaskModel(task, calibrates: calibrates, generate)
      let predictor = Predictor(model, card: card, fallback: fallback)
      let isDone = try await race(
        {
          try await folder.run(predictor, card: card, window: window)
          return true
        },
        {
          async let teaching: Void? = fallback?.engine?.run()
          try await serve()
          await teaching
          return false
        })
      if !isDone { throw CancellationError() }
    }
    do {
      try await untilStopped {
        if let endpoint {
          let server = try TaskEndpoint(endpoint)
          try await predict(with: server.generate(prompt, waits: true), while: server.watch)
        } else if let path, workers != nil || cluster != nil {
          let (coordinator, serve) = try await listen(path, prompt, scratch: scratch)
          try await predict(with: coordinator.generate(prompt), while: serve) {
            max(256, await coordinator.demand())
          }
        } else if let path {
          let engine = try ChatEngine.load(path, prompt.template, prompt.precision, on: compute)
          try await predict(with: engine.generate(prompt), while: engine.run)
        }
      }
    } catch is CancellationError {
      throw CommandError.stopped("stopped; rerun the same command to resume")
    }
  }

  /// The task, and the student's card if the task is its own.
  private func task(of path: String?) throws -> (ImageTask, TaskCard?) {
    let (given, own) = (try asked.task(), try path.flatMap { try TaskCard.read(inModel: $0) })
    if let (card, trained) = own,
      given.map({ ($0.prompt, $0.answer) == (trained.prompt, trained.answer) }) ?? true
    {
      var task = trained
      task.maxTokens = asked.maxTokens ?? task.maxTokens
      return (task, card)
    }
    guard let given else {
      throw CommandError.usage(
        "pass --prompt: only a student of `comd run --prompt` has its own task")
    }
    if own != nil { log("comd: this is not the task that the student was trained for", .warning) }
    return (given, nil)
  }

  /// Starts a coordinator.
  ///
  /// - Returns: also the work that serves its workers until it is cancelled.
  private func listen(_ path: String, _ prompt: TaskPrompt, scratch: String) async throws -> (
    PredictionCluster, @Sendable () async throws -> Void
  ) {
    var addresses = CoordinatorSettings()
    let local = LocalCluster(
      folder: scratch + "/run", workers: workers ?? 0,
      threads: max(1, computing.threads / (workers ?? 1)))
    var keys = local.keysFolder
    if let cluster {
      addresses = try ClusterSettings.load(file: cluster).coordinator
      keys = URL(filePath: cluster).deletingLastPathComponent().appending(path: "keys").path
    } else {
      let anyPort = Endpoint(host: "127.0.0.1", port: 0)
      (addresses.control, addresses.bulk) = (anyPort, anyPort)
      try local.makeKeys(control: anyPort.zeroMQ, bulk: anyPort.zeroMQ)
    }
    let coordinator = try PredictionCluster(
      CheckedModel(path, prompt.template), at: addresses, keysFolder: keys,
      folder: local.folder, log: makeLogger("coordinator"))
    if cluster != nil { return (coordinator, { try await coordinator.run() }) }
    return (
      coordinator,
      {
        try await local.run { onListening in
          onListening(coordinator.endpoints.control, coordinator.endpoints.bulk)
          try await coordinator.run()
        }
      }
    )
  }

  /// Everything that the answers depend on, besides the images' contents.
  private func settings(_ prompt: TaskPrompt, path: String?, endpoint: EndpointSettings?) throws
    -> [String: String]
  {
    let files = try path.map { try ModelFiles($0).paths.map { try fileIdentity(resolved($0)) } }
    return [
      "the model's files": files?.joined(separator: "\n") ?? endpoint?.model ?? "",
      predictedFolderKey: resolved(images), "--precision": prompt.precision.rawValue,
      "--prompt": prompt.text, "--choices": prompt.form.choices.joined(separator: "\n"),
      "--calibration": "\(asked.calibration)", "--schema": prompt.form.schema ?? "",
      "--max-new-tokens": "\(prompt.maxTokens)", "--fallback": "\(teacher.fallback != nil)",
      "--agreement": "\(teacher.agreement ?? Verdict.fallbackAgreement)",
    ]
  }

  private func resolved(_ path: String) -> String {
    URL(filePath: path).absoluteURL.resolvingSymlinksInPath().path
  }
}
