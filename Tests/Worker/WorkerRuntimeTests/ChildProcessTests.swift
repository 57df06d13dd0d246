import ComdExecutors
import Foundation
import Testing

@Suite("A child process", .timeLimit(.minutes(20)))
struct ChildProcessTests {
  @Test("reports its exit code to all callers, also after it has exited")
  func exitCode() async throws {
    let child = try ChildProcess(
      program: "/bin/sh", ["-c", "exit $CODE"], environment: ["CODE": "3"])
    #expect(await child.wait().description == "exit code 3")
    #expect(await child.wait() == child.exit)
  }

  @Test("is asked to terminate, and killed if it does not", arguments: [false, true])
  func ending(isDeaf: Bool) async throws {
    let ready = Pipe()
    let line = (isDeaf ? "trap '' TERM; " : "") + "echo; exec /bin/sleep 30"
    let child = try ChildProcess(program: "/bin/sh", ["-c", line], environment: [:], output: ready)
    _ = ready.fileHandleForReading.availableData
    #expect(child.exit == nil)
    child.end(grace: isDeaf ? .milliseconds(10) : .seconds(20))
    #expect(await child.wait().description == "signal \(isDeaf ? SIGKILL : SIGTERM)")
  }

  @Test("that cannot be started is an error")
  func missing() {
    #expect(throws: (any Error).self) {
      try ChildProcess(program: "/nowhere", [], environment: [:])
    }
  }
}
