import ArgumentParser
import ChatServer
import Distillation
import Domain
import Foundation
import Kernels
import Transformer

struct Serve: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    abstract: "Serve a model over OpenAI's chat protocol.",
    discussion: """
      Any client of that protocol can ask it, with text and pictures. Stop it with Ctrl-C.

      Example:
        comd serve runs/first/student --port 8000
        curl localhost:8000/v1/chat/completions -d \\
          '{"messages": [{"role": "user", "content": "How many legs has a horse?"}]}'
      """)

  @Argument(help: "A Hugging Face folder or a GGUF file.", completion: .file())
  var model: String
  @Option(help: "The port; 0: any free one.")
  var port: UInt16 = 8000
  @Option(
    help: """
      The address to listen at; `all` for every one of this machine. No key is asked for: every \
      program that reaches the port can use the model. Websites cannot.
      """)
  var host = "127.0.0.1"
  @Option(help: "The model's name for clients (default: that of its file or folder).")
  var name: String?
  @Option(
    help: ArgumentHelp(
      "How the model was taught to write dialogues.",
      discussion: "One of: \(ChatTemplate.names.joined(separator: ", ")) "
        + "(default: the model's own).", valueName: "template"))
  var conversation: String?
  @OptionGroup var computing: ComputeOptions

  func validate() throws { try requireModel("MODEL", model) }

  func run() async throws {
    let compute = try Compute(threads: computing.threads, isPinned: computing.pinsThreads)
    let path = try modelPath(model)
    let limits = try ModelOutline(path, computing.precision).fitting(
      GenerationLimits(), into: availableMemoryBytes(), on: compute)
    let loaded = try Model.load(path, for: .generation(computing.precision, on: compute))
    let template =
      try chatTemplate(named: conversation, for: loaded, at: model)
    let name =
      name ?? hubName(model)?.repository
      ?? URL(filePath: model).deletingPathExtension().lastPathComponent
    let server = try ChatServer(
      loaded, name: name, template: template, compute: compute, limits: limits,
      host: host == "all" ? nil : host, port: port)
    let host = host == "all" ? "HOST" : host
    try await untilStopped {
      try await server.run { log("comd: \(name) answers at http://\(host):\($0)/v1") }
    }
  }
}
