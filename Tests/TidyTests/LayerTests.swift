import ComdPlatform
import Foundation
import TestSupport
import Testing

/// The package's modules, as SwiftPM describes them.
private struct PackageGraph: Decodable {
  struct Target: Decodable {
    var name: String
    var path: String
    var moduleType: String
    var targetDependencies: [String]?

    /// Its folder of `Sources/`; nil for tests and tools.
    var layer: String? {
      let parts = path.split(separator: "/")
      return parts[0] == "Sources" ? String(parts[1]) : nil
    }
  }

  var targets: [Target]

  /// It has its own build folder, because `swift test` holds the lock of the usual one.
  static let shared = Result {
    let scratch = try TemporaryFolder()
    let output = Pipe()
    let arguments = ["--package-path", repository.path, "--scratch-path", scratch.path]
    let process = try ChildProcess(
      program: "/usr/bin/env", ["swift", "package"] + arguments + ["describe", "--type", "json"],
      environment: ProcessInfo.processInfo.environment, output: output)
    let json = output.fileHandleForReading.readDataToEndOfFile()
    withExtendedLifetime(scratch) { _ = process.waitBlocking() }
    let decoder = JSONDecoder()
    decoder.keyDecodingStrategy = .convertFromSnakeCase
    return try decoder.decode(PackageGraph.self, from: json)
  }

  func targets(in folder: String) -> [Target] {
    targets.filter { ($0.path + "/").hasPrefix("Sources/\(folder)/") }
  }

  /// All that a target depends on, also indirectly.
  func reached(from target: Target) -> [Target] {
    var names = Set(target.targetDependencies ?? [])
    while true {
      let found = targets.filter { names.contains($0.name) }
      let next = names.union(found.flatMap { $0.targetDependencies ?? [] })
      if next == names { return found }
      names = next
    }
  }
}

@Suite("The package's dependency graph", .timeLimit(.minutes(20)))
struct LayerTests {
  private let graph: PackageGraph

  init() throws { graph = try PackageGraph.shared.get() }

  @Test(
    "leads to no recipe from the cluster or the engine",
    arguments: ["Coordinator", "Worker", "Protocol", "Engine"])
  func noRecipe(folder: String) throws {
    try #require(!graph.targets(in: folder).isEmpty)
    for target in graph.targets(in: folder) {
      let recipes = graph.reached(from: target).filter { $0.layer == "Recipes" }
      #expect(recipes.map(\.name) == [], "\(target.name)")
    }
  }

  /// Both reach the other's rules through the settings, so their files' imports are checked too.
  @Test(
    "keeps the open-ended recipes and those of a task from importing each other",
    arguments: [
      ("OpenEnded", "Task"), ("OpenEnded", "Labeling"), ("Task", "OpenEnded"),
      ("Labeling", "OpenEnded"),
    ])
  func separateRecipes(folder: String, other: String) throws {
    let own = graph.targets(in: "Recipes/" + folder)
    let foreign = Set(graph.targets(in: "Recipes/" + other).map(\.name))
    let steps = foreign.filter { !$0.hasSuffix("Rules") }
    try #require(!own.isEmpty && !foreign.isEmpty)
    for target in own {
      #expect(steps.isDisjoint(with: target.targetDependencies ?? []), "\(target.name)")
    }
    for file in try TidyTests.files("Sources/Recipes/" + folder) {
      #expect(
        foreign.isDisjoint(with: TidyTests.imports(of: file).map(String.init)), "\(file.path)")
    }
  }

  @Test("has at most 30 Swift modules in Sources, each with a name that says what it is")
  func modules() {
    let modules = graph.targets.filter { $0.layer != nil && $0.moduleType == "SwiftTarget" }
    #expect((20...30).contains(modules.count))
    #expect(!modules.contains { $0.name.hasSuffix("Method") || $0.name.hasSuffix("Domain") })
  }

  @Test("follows the layers of ARCHITECTURE.md")
  func layers() throws {
    let page = try String(
      contentsOf: repository.appending(path: "ARCHITECTURE.md"), encoding: .utf8)
    let diagram = try #require(page.firstMatch(of: /```layers\n([^`]*)```/)).1
    let rows = diagram.split(separator: "\n").map { $0.split { !$0.isLetter } }
    let depths = Dictionary(
      uniqueKeysWithValues: rows.enumerated().flatMap { depth, names in
        names.map { (String($0), depth) }
      })
    try #require(Set(depths.keys) == Set(graph.targets.compactMap(\.layer)))
    for target in graph.targets {
      guard let layer = target.layer else { continue }
      for other in graph.reached(from: target) where other.layer != layer {
        let depth = other.layer.flatMap { depths[$0] } ?? 0
        #expect(depth > depths[layer, default: 0], "\(target.name) depends on \(other.name)")
      }
    }
  }
}
