// swift-tools-version: 6.2
import PackageDescription

// One libFuzzer binary for every format that comes from outside: `run.sh SECONDS` runs them all.
// A package of its own, for `--sanitize=fuzzer` brings a main of its own to every executable.

func fuzzer(_ name: String, modules: String..., nio: [String] = []) -> Target {
  .executableTarget(
    name: name,
    dependencies: modules.map { .product(name: $0, package: "comd") }
      + nio.map { .product(name: $0, package: "swift-nio") },
    swiftSettings: [
      .treatAllWarnings(as: .error),
      .enableUpcomingFeature("MemberImportVisibility"),
      .unsafeFlags(["-parse-as-library"]),
    ])
}

let package = Package(
  name: "comd-fuzz",
  dependencies: [
    .package(name: "comd", path: ".."),
    .package(url: "https://github.com/apple/swift-nio", from: "2.101.2"),
  ],
  targets: [
    fuzzer("FuzzGGUF", modules: "ComdFormats"), fuzzer("FuzzSafetensors", modules: "ComdFormats"),
    fuzzer("FuzzTokenizer", modules: "ComdFormats"), fuzzer("FuzzImages", modules: "ComdFormats"),
    fuzzer("FuzzWire", modules: "ComdWire"),
    fuzzer("FuzzHTTP", modules: "ComdServer", nio: ["NIOCore", "NIOEmbedded"]),
    fuzzer("FuzzChat", modules: "ComdServer", "ComdClients"),
  ]
)
