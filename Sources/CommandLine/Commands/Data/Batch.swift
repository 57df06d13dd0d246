import ArgumentParser
import CoordinatorRuntime
import Domain
import RecipeFiles
import Settings

struct Batch: ParsableCommand {
  static let configuration = CommandConfiguration(
    abstract: "Get the teacher's answers through a batch API.",
    discussion: """
      `vllm run-batch` and hosted batch APIs process a file of requests, often at half the price. \
      Use these commands while no coordinator is running. The run then uses the imported answers \
      and calls the endpoint only for missing ones.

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
    abstract: "Export the current iteration's unanswered instructions, one request per line.",
    discussion: """
      If the run has only images, the requests are for its first instructions. Import the replies, \
      then export again for the answers.

      Example:
        comd batch export --config cluster.yaml --dir runs/first --out requests.jsonl
      """)

  @Option(help: "The run's config file.", completion: .file())
  var config: String
  @Option(name: .customLong("dir"), help: ArgumentHelp("The run's folder.", valueName: "run"))
  var folder: String
  @Option(help: "The output file.", completion: .file())
  var out: String

  func validate() throws { try requireNew("--out", file: out) }

  func run() async throws {
    let settings = try ClusterSettings.load(file: config, inputs: .mustExist).withModels(of: folder)
    let batch = try TeacherBatch(
      settings, io: settings.recipeIO, runFolder: folder, log: makeLogger("batch"))
    let count = try batch.export(to: out)
    try batch.close()
    printFact("wrote \(count) requests for \(settings.name(of: .teacher)) to \(out)")
  }
}

struct BatchImport: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "import", abstract: "Import answers from a batch output file.",
    discussion: """
      Example:
        comd batch import --config cluster.yaml --dir runs/first replies.jsonl
      """)

  @Argument(help: "The batch API's output file.", completion: .file())
  var replies: String
  @Option(help: "The run's config file.", completion: .file())
  var config: String
  @Option(name: .customLong("dir"), help: ArgumentHelp("The run's folder.", valueName: "run"))
  var folder: String

  func run() async throws {
    try requireFile("replies", replies)
    let settings = try ClusterSettings.load(file: config, inputs: .mustExist).withModels(of: folder)
    let batch = try TeacherBatch(
      settings, io: settings.recipeIO, runFolder: folder, log: makeLogger("batch"))
    let found = try batch.read(replies)
    try batch.close()
    for problem in found.problems.prefix(10) { log("comd: \(replies), \(problem)") }
    if found.problems.count > 10 { log("comd: and \(found.problems.count - 10) more") }
    printFact(
      "\(found.answers) new answers; \(found.problems.count) instructions have none "
        + "and will be retried")
    if found.answers == 0, !found.problems.isEmpty {
      throw CommandError.failed("\(replies) contains no usable answer")
    }
  }
}
