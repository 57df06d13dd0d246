import ArgumentParser
import Comd
import ComdMessages
import ComdPlatform
import ComdSettings
import Foundation

struct ReviewCommand: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "review",
    abstract: "Review the disagreements between a student and its teacher in a browser.",
    discussion: """
      The page shows one image at a time, with both answers but not whose they are. The images are \
      a random sample of those that the student was not trained on, so a few dozen decisions show \
      which model is better, and you may stop at any time. Each decision is saved at once. The \
      decisions update the run's verdict, and can be labels for the next student. Stop with Ctrl-C.

      The sample begins with the validation set. With --teacher, more images are drawn as needed, \
      while the page is open. They count toward the run's budget.

      A run may find that the teacher often disagrees with a zero-shot classifier, which knows \
      only the class names. Up to 30 of those images then come first, to decide which of the two \
      the next student learns from.

      Example:
        comd review runs/first
        comd review runs/first --teacher http://gpu-box:8000/v1
      """)

  @Argument(
    help: ArgumentHelp("A finished run with a prompt.", valueName: "run"), completion: .directory)
  var folder: String
  @Option(help: "The run's teacher, to answer further images: a model or a URL.")
  var teacher: String?
  @Option(
    help: ArgumentHelp(
      "The limit on new images, over all reruns (default: what is left of the run's request "
        + "limit, up to 500).", valueName: "count"))
  var maxTeacherRequests: Int?
  @OptionGroup var endpoint: EndpointOptions
  @OptionGroup var device: DeviceOption
  @Option(help: "The address to listen on.")
  var listen: Endpoint = Endpoint(host: "127.0.0.1", port: 0)

  func validate() throws {
    try requireFile("the run", folder + "/run.sqlite")
    if let teacher, !Teacher(teacher).isEndpoint { try requireModel("--teacher", teacher) }
    try require("--max-teacher-requests", maxTeacherRequests, in: 1...10_000)
  }

  func run() async throws {
    let session = try ReviewSession(run: folder, on: device.value, terminal)
    defer { session.close() }
    let serve = { @Sendable [listen, folder] in
      try await serveReview(.disagreements, at: listen, runFolder: folder) {
        try await session.answer($0, body: $1)
      } onListening: {
        printFact($0)
      }
    }
    let teacher = teacher.map { endpoint.teacher($0, "--teacher") }
    let limit = maxTeacherRequests
    log("Open this address in a browser. Decisions are saved at once; Ctrl-C ends the review.")
    do {
      try await untilStopped {
        try await race(serve, { try await session.work(teacher: teacher, limit: limit) })
      }
    } catch is CancellationError {}
    try await session.publish()
    printFact(await session.result.joined(separator: "\n"))
  }
}
