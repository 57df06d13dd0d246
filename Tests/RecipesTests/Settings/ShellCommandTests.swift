import ComdPlatform
import ComdSettings
import Foundation
import Testing

@Suite("A command with placeholders")
struct ShellCommandTests {
  /// Shell metacharacters, both inside and outside quotes.
  private let path = #"/a  b/$(echo x)`echo y`'"\*;{}.gguf"#

  /// The arguments that a program receives from a command line.
  private func arguments(_ text: String) throws -> [String] {
    let command = try #require(ShellCommand(text, names: ["model", "port"]))
    let (process, output) = (Process(), Pipe())
    process.executableURL = URL(filePath: "/bin/sh")
    process.arguments = ["-c", "show() { printf '%s\\n' \"$@\"; }; show " + command.line]
    process.environment = [
      try #require(command.variables["model"]): path, try #require(command.variables["port"]): "7",
    ]
    process.standardOutput = output
    try process.run()
    let said = try output.fileHandleForReading.readToEnd() ?? Data()
    process.waitUntilExit()
    return String(decoding: said, as: UTF8.self).split(separator: "\n").map(String.init)
  }

  @Test(
    "passes a value to the program verbatim, however it is quoted",
    arguments: [
      ("{model}", ["@"]), (#""{model}""#, ["@"]), ("'{model}'", ["@"]),
      ("--x={model}/y", ["--x=@/y"]),
      (#"--x="{model}/y" 'z'"#, ["--x=@/y", "z"]),
      ("'http://host:{port}/v1'", ["http://host:7/v1"]),
      (#"'it is' "{model}" "a \" b" \' {port}"#, ["it is", "@", #"a " b"#, "'", "7"]),
      (#"'{"image": 2}' {model}"#, [#"{"image": 2}"#, "@"]), ("{model}'s'", ["@s"]),
    ])
  func quotes(text: String, expected: [String]) throws {
    #expect(try arguments(text) == expected.map { $0.replacing("@", with: path) })
  }

  @Test(
    "is rejected at parse time if a path would be interpreted as code",
    arguments: [
      "sh -c 'exec serve {model} --port {port}'", #"sh -c "serve {model}; echo {port}""#,
      #"serve "$(realpath {model})" {port}"#, "serve {port} # it's {model}",
    ])
  func nested(text: String) {
    #expect(ShellCommand(text, names: ["model", "port"]) == nil)
    let quoted = text.replacing("\\", with: "\\\\").replacing("\"", with: "\\\"")
    let found = problems(adding: "engine: { serve: \"\(quoted)\" }\n")
    #expect(found.map(\.key) == ["engine.serve"])
    #expect(found.first?.description.contains("need no quotes") == true)
  }
}

@Suite("The environment of a child process")
struct ChildEnvironmentTests {
  private let own = [
    "PATH": "/bin", "LC_ALL": "C", "COMD_LOG": "info", "CUDA_VISIBLE_DEVICES": "1", "MINE": "x",
    "TOKENIZERS_PARALLELISM": "false", "GATEWAY": "sk-1", "OPENAI_API_KEY": "sk-2",
    "PGPASSWORD": "pw", "WANDB_API_KEY": "w", "COMD_TOKEN": "t",
  ]

  @Test("has, for comd itself, only the variables that it reads")
  func program() {
    #expect(childEnvironment(from: own).keys.sorted() == ["COMD_LOG", "LC_ALL", "PATH"])
  }

  @Test("has, for a user's command, everything but the secrets that it does not name")
  func command() {
    let found = childEnvironment(
      running: ["serve {model}", "WANDB_API_KEY=$WANDB_API_KEY train"], keys: ["GATEWAY"], from: own
    )
    #expect(
      found.keys.sorted() == [
        "COMD_LOG", "CUDA_VISIBLE_DEVICES", "LC_ALL", "MINE", "PATH", "TOKENIZERS_PARALLELISM",
        "WANDB_API_KEY",
      ])
  }

  @Test("has no secret whose name only begins one that the command mentions")
  func prefix() {
    let own = ["HF_TOKEN": "t", "HF_TOKEN_FILE": "f", "PGPASSWORD": "pw"]
    let found = childEnvironment(running: ["serve $HF_TOKEN_FILE ${PGPASSWORD:-}"], from: own)
    #expect(found.keys.sorted() == ["HF_TOKEN_FILE", "PGPASSWORD"])
  }
}
