import ChatTemplates
import ArgumentParser
import ChatServer
import Domain
import Foundation
import Kernels
import Locks
import Tasks
import Transformer

struct Serve: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    abstract: "Serve a model through an OpenAI-compatible API.",
    discussion: """
      Accepts chat completion requests with text and images. Stop it with Ctrl-C.

      A student of `comd run --prompt` answers its task if the message is only an image. The \
      response then also has `task`, with the confidence and who answered.

      Example:
        comd serve runs/first/student --port 8000
        comd serve runs/first/student --fallback http://gpu-box:8000/v1 --agreement 0.95
        curl localhost:8000/v1/chat/completions -d \\
          '{"messages": [{"role": "user", "content": "How many legs does a horse have?"}]}'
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
  @OptionGroup(title: "Teacher") var teacher: FallbackOptions
  @OptionGroup var computing: ComputeOptions

  func validate() throws { try requireModel("MODEL", model) }

  func run() async throws {
    let path = try modelPath(model)
    let student = try TaskCard.read(inModel: path)
    var computing = computing
    computing.requested.precision = computing.precision(of: path, unless: student?.card.precision)
    let (loaded, compute, limits, precision) = try computing.load(path)
    let template = try chatTemplate(named: conversation, for: loaded, at: model)
    let engine = try ChatEngine(loaded, template: template, compute: compute, limits: limits)
    let fallback = try teacher.make(for: student, on: compute, keepingIn: "teacher-answers.jsonl")
    let task = student.map { card, task in
      let generate = engine.generate(task.prompt(in: template, precision, isFineTuned: true))
      let model = TaskModel(task, calibrates: false, generate)
      return ServedTask(Predictor(model, card: card, fallback: fallback), card: card)
    }
    let name =
      name ?? hubName(model)?.repository
      ?? URL(filePath: model).deletingPathExtension().lastPathComponent
    let server = ChatServer(
      engine, name: name, host: host == "all" ? nil : host, port: port, task: task)
    let host = host == "all" ? "HOST" : host
    try await untilStopped {
      async let _: Void? = fallback?.engine?.run()
      try await server.run { log("comd: serving \(name) at http://\(host):\($0)/v1") }
    }
  }
}

extension ServedTask {
  fileprivate init(_ predictor: Predictor, card: TaskCard) {
    final class Tally: Sendable {
      let counts: Mutex<PredictionTally>
      init(_ counts: PredictionTally) { self.counts = Mutex(counts) }
    }
    let tally = Tally(PredictionTally(expecting: card.validation, predictor.calibration))
    self.init(prompt: predictor.model.task.prompt, hasFallback: predictor.fallback != nil) {
      bytes in
      do {
        let prediction = try await predictor.predict(
          InputImage(name: "the image", content: .bytes(bytes)))
        tally.counts.withLock { _ = $0.add(.success(prediction)) }
        var reply = prediction.reply
        reply.text = prediction.answer.text
        return Reply(
          reply, confidence: prediction.confidence, source: prediction.source.rawValue,
          fallback: prediction.fallback)
      } catch let problem as Unanswered {
        throw Refusal("\(problem)")
      }
    }
  }
}
