import ArgumentParser
import Comd
import ComdCoordinatorRuntime
import ComdMessages
import ComdPlatform
import ComdSettings
import ComdSharedSteps
import Foundation
import Logging

struct Init: ParsableCommand {
  static let configuration = CommandConfiguration(
    abstract:
      "Write a commented cluster.yaml, the coordinator's keys and an access file for each worker.",
    discussion: """
      An existing config file and keys are kept: rerun with a larger --workers to add workers, or \
      with a new --host after moving the coordinator. The files under keys/ are secret and \
      readable only by you. A worker needs only its access file.

      The new config file has the same defaults as `comd run`. To set keys in it, pass --set, or \
      the flags of `comd run`, such as --preset paper.

      Example:
        comd init --dir cluster --workers 3 --host node0.example.org
      """)

  @Option(name: .customLong("dir"), help: ArgumentHelp("Output folder.", valueName: "folder"))
  var folder = "."
  @Option(help: "Number of workers to create access files for: w1, w2, ….")
  var workers = 2
  @Option(
    help: ArgumentHelp(
      "The host name or address at which workers reach the coordinator.",
      discussion: "(default: the one in the existing access files, else 127.0.0.1)"))
  var host: String?
  @OptionGroup var assignments: AssignmentOptions
  @OptionGroup(visibility: .hidden) var flags: AllSettingFlags
  /// For scripts/references.py.
  @Flag(help: .private)
  var describeSettings = false
  @OptionGroup var facts: FactOptions

  func validate() throws {
    try require("--workers", workers, in: 1...1_024)
    if let host { try requireReachable("--host", host: host) }
  }

  func run() throws {
    if describeSettings { return try printJSON(SettingsReference()) }
    let file = URL(fileURLWithPath: folder).appendingPathComponent("cluster.yaml").path
    let isNew = !FileManager.default.fileExists(atPath: file)
    var options = RunOptions()
    flags.apply(to: &options)
    assignments.apply(to: &options)
    if isNew {
      try write(Data(options.given.template().utf8), toFile: file)
    } else if options != RunOptions() {
      throw ComdError.invalidInput("\(file) exists, and is kept: set the keys in it instead")
    }
    let settings = try RunSettings.load(file: file)
    let names = workerNames(workers)
    let keys = folder + "/keys"
    let before = KeyRing.knownControl(folder: keys)
    let host = host ?? before.flatMap(hostName) ?? "127.0.0.1"
    warnIfUnreachable(host, settings.coordinator, of: file)
    func endpoint(_ listening: Endpoint) -> String {
      Endpoint(host: host, port: listening.port).zeroMQ
    }
    let control = endpoint(settings.coordinator.control)
    let ports = settings.coordinator
    if let notice = try KeyRing.replaceIfReceived(
      folder: keys, host: host, ports: ports, format: .run)
    {
      log("comd: \(notice)")
    }
    let ring = try KeyRing.make(
      folder: keys, workers: names, control: control,
      bulk: endpoint(settings.coordinator.bulk))
    ring.recordAsOwn(.everyCopy)
    if facts.json {
      try printJSON(
        Written(config: file, workers: names.map { ring.accessPath(worker: $0) }))
      return
    }
    printFact("\(isNew ? "written" : "kept"): \(file)")
    if let before, before != control {
      printFact("the coordinator's address: \(before) → \(control), in all access files")
    }
    for name in names {
      let access = ring.revoked.contains(name) ? "revoked" : ring.accessPath(worker: name)
      printFact("access file for \(name): \(access)")
    }
    let command = isLoopback(host: host) ? "run" : "coordinator"
    log(
      isNew
        ? "next: set models and data in \(file), then "
          + "`comd \(command) --config \(shellWord(file)) --dir RUN`"
        : "next: copy each access file to its worker's machine")
  }

  private func warnIfUnreachable(_ host: String, _ listening: CoordinatorSettings, of file: String)
  {
    if self.host != nil, isLoopback(host: host) {
      log("comd: only workers on this machine can reach --host \(host)", .warning)
    }
    for (key, endpoint) in [("control", listening.control), ("bulk", listening.bulk)] {
      let setting = "`coordinator.\(key)` in \(file)"
      if endpoint.port == 0 {
        log("comd: workers cannot know the port of \(setting): set one, and rerun", .warning)
      } else if isLoopback(host: endpoint.host), !isLoopback(host: host) {
        log("comd: \(setting) accepts only local workers: set its host to 0.0.0.0", .warning)
      }
    }
  }

  private struct Written: Encodable {
    var config: String
    var workers: [String]
  }
}

/// The host in `tcp://HOST:PORT`.
private func hostName(_ endpoint: String) -> String? {
  guard let host = URL(string: endpoint)?.host(percentEncoded: false), !host.isEmpty else {
    return nil
  }
  return host.trimmingCharacters(in: ["[", "]"])
}
