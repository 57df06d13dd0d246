import ArgumentParser
import Comd
import ComdBackends
import ComdBasics
import ComdBlobStore
import ComdChat
import ComdFormats
import ComdMessages
import ComdServer
import ComdTaskRules
import ComdTransformer
import Foundation

struct Serve: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    abstract: "Serve a model through an OpenAI-compatible API.",
    discussion: """
      Accepts chat completion requests with text and images. Stop it with Ctrl-C.

      A student of `comd run --prompt` answers its task if the message is only an image. The \
      response then also has `task`, with the confidence and who answered. An image that is \
      uploaded to /predict gets the JSON that `comd predict` would write.

      Example:
        comd serve runs/first/student --port 8000
        curl localhost:8000/predict -F image=@bottle.jpg
        comd serve runs/first/student --fallback http://gpu-box:8000/v1 \\
          --agreement 0.95
        curl localhost:8000/v1/chat/completions -d \\
          '{"messages": [{"role": "user", "content": "Do horses swim?"}]}'
      """)

  @Argument(help: "A Hugging Face folder or a GGUF file.", completion: .file())
  var model: String
  @Option(help: "The port to listen on; 0 picks a free one.")
  var port: UInt16 = 8000
  @Option(
    help: """
      The address to listen on; `all` for every interface. There is no API key: any program that \
      can reach the port can use the model. Requests from websites are rejected.
      """)
  var host = "127.0.0.1"
  @Option(
    name: .customLong("served-model-name"),
    help: "The model name in the API (default: the name of its file or folder).")
  var name: String?
  @Option(
    name: .customLong("chat-template"),
    help: ArgumentHelp(
      "The chat template.",
      discussion: "One of: \(ChatTemplate.names.joined(separator: ", ")) "
        + "(default: the model's own).", valueName: "template"))
  var conversation: String?
  @Flag(help: "Answer a student's task over standard input and output, without a port.")
  var stdio = false
  @Flag(help: "Save the images that the fallback has answered, to train the next student on them.")
  var keepImages = false
  @OptionGroup(title: "Teacher") var teacher: FallbackOptions
  @OptionGroup var computing: InferenceFlags

  /// Any client can make the fallback send a request.
  static let defaultMaxTeacherRequests = 10_000

  func validate() throws {
    try requireModel("MODEL", model)
    if keepImages, teacher.fallback == nil {
      throw ValidationError("--keep-images needs --fallback.")
    }
  }

  func run() async throws {
    let options = computing.options
    let path = try ModelSource.path(of: model, on: options.device, terminal)
    let usesTorch = options.device.usesTorch(forModelAt: path)
    var fallback = try teacher.make()
    fallback?.keepsImages = keepImages
    if !stdio, teacher.maxTeacherRequests == nil, fallback?.teacher.budget == nil {
      fallback?.maxRequests = Self.defaultMaxTeacherRequests
    }
    let backend: any Backend
    var predictor: Predictor?
    if try stdio || fallback != nil || TaskCard.read(inModel: path) != nil {
      let plan = try PredictionPlan(
        student: path, template: conversation, options: options, fallback: fallback, terminal)
      backend = try plan.load()
      predictor = plan.predictor(on: backend)
    } else if usesTorch {
      _ = try ChatTemplate.forTorch(named: conversation)
      backend = try options.torchBackend(path, options.precision(of: path, terminal), terminal)
    } else {
      backend = try LocalBackend(
        loading: path, options.precision(of: path, terminal), on: options.compute())
    }
    if let predictor, stdio {
      try await serveStandardStreams(predictor)
      return await predictor.finish()
    }
    let name =
      name ?? hubName(model)?.repository
      ?? URL(filePath: model).deletingPathExtension().lastPathComponent
    let address = host == "all" ? nil : host
    let chat = backend as? LocalBackend
    let isClassifier = chat == nil && !usesTorch
    let task = predictor.map { ServedTask($0, isStrict: isClassifier || $0.hasFallback) }
    let server: ChatServer
    if let chat {
      let template = try ChatTemplate(
        named: conversation, chat.model.tokenizer, chat.model.config, of: model)
      server = try ChatServer(
        chat, template: template, name: name, host: address, port: port, task: task)
    } else if usesTorch {
      server = try ChatServer(
        torch: backend, defaults: GenerationConfig(folder: path), name: name, host: address,
        port: port, task: task)
    } else if let task {
      server = ChatServer(task, name: name, host: address, port: port)
    } else {
      preconditionFailure("a classifier is loaded with its task")
    }
    let host = host == "all" ? "HOST" : host
    try await untilStopped {
      try await server.run { log("comd: serving \(name) at http://\(host):\($0)/v1") }
    }
    await predictor?.finish()
  }
}

extension ServedTask {
  fileprivate init(_ predictor: Predictor, isStrict: Bool) {
    self.init(prompt: predictor.task.prompt, isStrict: isStrict) { bytes in
      switch try await predictor.predict(InputImage(bytes, name: "the image")) {
      case .failure(let problem): throw ChatProblem("\(problem)")
      case .success(let prediction):
        var reply = prediction.reply
        reply.text = prediction.answer
        return Reply(
          reply, confidence: prediction.confidence, source: prediction.source.rawValue,
          fallback: prediction.fallback?.rawValue,
          prediction: prediction.json(image: nil, predictor.task).encoded(indented: false))
      }
    }
  }
}
