import ChatTemplates
import ArgumentParser
import ChatServer
import Domain
import Foundation
import Kernels
import Transformer

struct Serve: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    abstract: "Serve a model through an OpenAI-compatible API.",
    discussion: """
      Accepts chat completion requests with text and images. Stop it with Ctrl-C.

      Example:
        comd serve runs/first/student --port 8000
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
  @OptionGroup var computing: ComputeOptions

  func validate() throws { try requireModel("MODEL", model) }

  func run() async throws {
    let (loaded, compute, limits, _) = try computing.load(modelPath(model))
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
      try await server.run { log("comd: serving \(name) at http://\(host):\($0)/v1") }
    }
  }
}
