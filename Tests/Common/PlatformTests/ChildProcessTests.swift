import ComdPlatform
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

  @Test("gets the variables that it is given, and no others")
  func environment() throws {
    let variables = ["A": "b=c d", "EMPTY": "", "odd.name": "é"]
    let lines = try Self.output(of: "/usr/bin/env", environment: variables)
    #expect(lines.sorted() == ["A=b=c d", "EMPTY=", "odd.name=é"])
  }

  @Test("starts although a variable's name begins with a digit")
  func digit() throws {
    #expect(try Self.output(of: "/usr/bin/env", environment: ["2A": "", "A": "b"]).contains("A=b"))
  }

  @Test("leads its own process group, so that Ctrl-C reaches only its parent")
  func processGroup() async throws {
    let child = try ChildProcess(program: "/bin/sleep", ["30"], environment: [:])
    #expect(getpgid(child.id) == child.id)
    #expect(getsid(child.id) == getsid(0))
    child.end()
    await child.wait()
  }

  @Test("leaves no zombie")
  func reaped() async throws {
    let child = try ChildProcess(program: "/bin/true", [], environment: [:])
    await child.wait()
    #expect(kill(child.id, 0) != 0)
  }

  @Test("does not inherit blocked signals: a shell hangs if SIGCHLD is blocked")
  func signalMask() throws {
    var (blocked, before) = (sigset_t(), sigset_t())
    sigaddset(&blocked, SIGCHLD)
    pthread_sigmask(SIG_BLOCK, &blocked, &before)
    defer { pthread_sigmask(SIG_SETMASK, &before, nil) }
    let lines = try Self.output(of: "/bin/cat", ["/proc/self/status"])
    #expect(lines.contains("SigBlk:\t0000000000000000"))
  }

  @Test("that is supervised ends when its input closes")
  func supervised() async throws {
    let ready = Pipe()
    let command = try SupervisedCommand(
      "echo; exec sleep 30", environment: ["PATH": "/usr/bin:/bin"],
      output: ready.fileHandleForWriting, log: .nullDevice)
    _ = ready.fileHandleForReading.availableData
    #expect(command.status == nil)
    command.stop()
    #expect(await command.wait() == 128 + SIGTERM)
  }

  // The following tests change the whole process, so each runs in its own.

  @Test("inherits none of 3,000 open files")
  func openFiles() async {
    await #expect(processExitsWith: .success) {
      var limit = rlimit()
      getrlimit(__rlimit_resource_t(RLIMIT_NOFILE.rawValue), &limit)
      limit.rlim_cur = limit.rlim_max
      setrlimit(__rlimit_resource_t(RLIMIT_NOFILE.rawValue), &limit)
      // The files that this process has inherited from other tests count too.
      var last = dup(2)
      while (0..<3000).contains(last) { last = dup(2) }
      try #require(last >= 3000, "cannot open 3,000 files with a limit of \(limit.rlim_max)")
      // The fourth is the folder that `ls` reads.
      let lines = try ChildProcessTests.output(of: "/bin/ls", ["/proc/self/fd"])
      #expect(lines == ["0", "1", "2", "3"], "the child has the files \(lines)")
    }
  }

  @Test("starts and ends while its callers block all threads of the cooperative pool")
  func blockedPool() async {
    await #expect(processExitsWith: .success) {
      // Ends a deadlock.
      alarm(120)
      try await withThrowingDiscardingTaskGroup { group in
        for _ in 0..<4 * ProcessInfo.processInfo.activeProcessorCount {
          group.addTask {
            let child = try ChildProcess(program: "/bin/sleep", ["300"], environment: [:])
            child.end()
            #expect(child.waitBlocking().isSignal)
          }
        }
      }
    }
  }

  @Test("does not keep SIGINT from its parent's dispatch source")
  func parentSignals() async {
    await #expect(processExitsWith: .success) {
      _ = try ChildProcess(program: "/bin/true", [], environment: [:]).waitBlocking()
      let source = DispatchSource.makeSignalSource(signal: SIGINT, queue: .global())
      source.setRegistrationHandler { kill(getpid(), SIGINT) }
      await withCheckedContinuation { received in
        source.setEventHandler { received.resume() }
        source.activate()
      }
      source.cancel()
    }
  }

  @Test("ends with code 0 in a program that ignores SIGCHLD, where the kernel keeps no status")
  func ignoredChildren() async {
    await #expect(processExitsWith: .success) {
      signal(SIGCHLD, SIG_IGN)
      let child = try ChildProcess(program: "/bin/sleep", ["0.1"], environment: [:])
      #expect(await child.wait().description == "exit code 0")
    }
  }

  private static func output(
    of program: String, _ arguments: [String] = [], environment: [String: String] = [:]
  ) throws -> [String] {
    let pipe = Pipe()
    let child = try ChildProcess(
      program: program, arguments, environment: environment, output: pipe)
    let data = try pipe.fileHandleForReading.readToEnd() ?? Data()
    #expect(child.waitBlocking().status == 0)
    return String(decoding: data, as: UTF8.self).split(separator: "\n").map(String.init)
  }
}
