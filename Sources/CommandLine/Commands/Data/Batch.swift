import ArgumentParser
import CoordinatorRuntime
import Domain
import Settings

struct Batch: ParsableCommand {
  static let configuration = CommandConfiguration(
    abstract: "Have the teacher's questions answered by a batch service.",
    discussion: """
      `vllm run-batch` and hosted services answer a file of requests, often at half the price. Use \
      these commands while no coordinator runs; the run then has the answers, and asks the server \
      only for what is missing.

      Example:
        comd batch export --config cluster.yaml --dir runs/first --out requests.jsonl
        vllm run-batch -i requests.jsonl -o replies.jsonl --model NAME
        comd batch import --config cluster.yaml --dir runs/first replies.jsonl
      """,
    subcommands: [BatchExport.self, BatchImport.self])
}

struct BatchExport: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "export",
    abstract: "Write the present iteration's unanswered questions, one request a line.",
    discussion: """
      Example:
        comd batch export --config cluster.yaml --dir runs/first --out requests.jsonl
      """)

  @Option(help: "The run's settings.", completion: .file())
  var config: String
  @Option(name: .customLong("dir"), help: ArgumentHelp("The run's folder.", valueName: "run"))
  var folder: String
  @Option(help: "The file to write.", completion: .file())
  var out: String

  func validate() throws { try requireNew("--out", file: out) }

  func run() async throws {
    let settings = try ClusterSettings.load(file: config, inputs: .mustExist).withModels(of: folder)
    let batch = try TeacherBatch(settings, runFolder: folder, log: makeLogger("batch"))
    let count = try batch.export(to: out)
    try batch.close()
    printFact("\(count) requests to \(settings.name(of: .teacher)) are in \(out)")
  }
}

struct BatchImport: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "import", abstract: "Take in the answers from a file of replies.",
    discussion: """
      Example:
        comd batch import --config cluster.yaml --dir runs/first replies.jsonl
      """)

  @Argument(help: "The file that the service wrote.", completion: .file())
  var replies: String
  @Option(help: "The run's settings.", completion: .file())
  var config: String
  @Option(name: .customLong("dir"), help: ArgumentHelp("The run's folder.", valueName: "run"))
  var folder: String

  func run() async throws {
    try requireFile("replies", replies)
    let settings = try ClusterSettings.load(file: config, inputs: .mustExist).withModels(of: folder)
    let batch = try TeacherBatch(settings, runFolder: folder, log: makeLogger("batch"))
    let found = try batch.read(replies)
    try batch.close()
    for problem in found.problems.prefix(10) { log("comd: \(replies), \(problem)") }
    if found.problems.count > 10 { log("comd: and \(found.problems.count - 10) more") }
    printFact(
      "\(found.answers) new answers; \(found.problems.count) questions have none, "
        + "and are asked again")
    if found.answers == 0, !found.problems.isEmpty {
      throw CommandError.failed("\(replies) has no answer that can be used")
    }
  }
}
