import Foundation
import TestSupport
import Testing

@Suite("The layers in ARCHITECTURE.md")
struct LayerTests {
  /// The height of each folder of `Sources/` in the diagram; the lowest layer is 0.
  private let heights: [String: Int]
  /// The folder of `Sources/` that holds each module.
  private let folders: [String: String]

  init() throws {
    let diagram = try #require(
      try Self.text("ARCHITECTURE.md").firstMatch(of: /```layers\n([^`]*)```/)
    ).1
    let rows = diagram.split(separator: "\n").map { $0.split { !$0.isLetter } }
    heights = Dictionary(
      uniqueKeysWithValues: rows.filter { !$0.isEmpty }.reversed().enumerated()
        .flatMap { height, names in names.map { (String($0), height) } })
    var folders = [
      "ComdSettings": "Settings", "ComdShapes": "Shapes", "ComdRecipes": "Recipes",
      "Comd": "Comd", "CommandLineTool": "CommandLine",
    ]
    // The subfolders of Recipes belong to one module.
    for folder in try Self.contents("Sources") where folder != "Recipes" {
      for module in try Self.contents("Sources/\(folder)") {
        folders["Comd" + module] = folder
        if module.hasPrefix("C") { folders["CComd" + module.dropFirst()] = folder }
      }
    }
    self.folders = folders
  }

  private static func text(_ path: String) throws -> String {
    try String(contentsOf: repository.appending(path: path), encoding: .utf8)
  }

  private static func contents(_ path: String) throws -> [String] {
    try FileManager.default.contentsOfDirectory(atPath: repository.appending(path: path).path)
  }

  @Test("name every folder of Sources")
  func complete() throws {
    #expect(Set(heights.keys) == Set(try Self.contents("Sources")))
  }

  @Test("are respected by every dependency in Package.swift")
  func dependenciesPointDown() throws {
    // Matches both forms of `module(...)`, and `name: "Name", dependencies: [...]`.
    let declaration =
      /(?:module\(\s*(?:"\w+",\s*)?|name: )"(\w+)",\s*(?:dependencies: )?\[([^\]]*)\]/
    var checked: Set<String> = []
    for match in try Self.text("Package.swift").matches(of: declaration) {
      guard let folder = folders[String(match.1)] else { continue }
      checked.insert(folder)
      for dependency in match.2.matches(of: /"(\w+)"/) {
        let other = try #require(folders[String(dependency.1)], "\(dependency.1) is not in Sources")
        #expect(
          other == folder || heights[other, default: .max] < heights[folder, default: 0],
          "\(folder)/\(match.1) depends on \(other)/\(dependency.1)")
      }
    }
    // The bindings depend on nothing. Any other gap means that the pattern missed declarations.
    #expect(checked == Set(heights.keys).subtracting(["System"]))
  }

  @Test("come after the recipes, of which the paper's loop is the first")
  func firstFile() throws {
    let first = try #require(try Self.text("ARCHITECTURE.md").firstMatch(of: /[\w\/]+\.swift/))
    #expect(first.0 == "Sources/Recipes/CompetitiveRecipe.swift")
  }
}
