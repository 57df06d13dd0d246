// swift-tools-version: 6.2
import PackageDescription

// ARCHITECTURE.md says what each folder is for. A module may import its dependencies and theirs.
// Any other import fails `make build`.

let strict: [SwiftSetting] = [
  .treatAllWarnings(as: .error),
  .enableUpcomingFeature("ExistentialAny"),
  .enableUpcomingFeature("MemberImportVisibility"),
  .enableUpcomingFeature("InternalImportsByDefault"),
]
/// For modules that hold unsafe pointers; every use is marked.
let marksUnsafe: [SwiftSetting] = [.strictMemorySafety()]
/// On arm64, clang would fuse `a * b + c` into one operation, which rounds differently.
let fastC: [CSetting] = [.unsafeFlags(["-O3", "-ffp-contract=off", "-Wall", "-Werror"])]

#if compiler(>=6.3)
  let noOptimization = ["-Onone"]
#else
  // Debian's Swift 6.2, which `make arm64` uses, fails an assertion in this pass.
  let noOptimization = ["-Onone", "-Xllvm", "-sil-disable-pass=use-prespecialized"]
#endif

/// For tests and for what mostly calls other modules. It compiles four times as fast.
let cold: [SwiftSetting] = [.unsafeFlags(noOptimization, .when(configuration: .release))]

/// For what runs once for each token, job or record.
///
/// A package cannot set the flags of its dependencies, so the Makefile passes `-Onone` to all
/// modules. These flags override that, with everything that the driver would derive from `-O`.
let hot: [SwiftSetting] = [
  .unsafeFlags(
    ["-Xfrontend", "-O", "-Xfrontend", "-enable-default-cmo"], .when(configuration: .release))
]

/// For what computes with weights: its tests would take minutes in a debug build otherwise.
let numeric: [SwiftSetting] = hot + [.unsafeFlags(["-O"], .when(configuration: .debug))]

/// For generic types that other modules use with every message. It specializes them there.
let inlined: [SwiftSetting] =
  hot + [.unsafeFlags(["-cross-module-optimization"], .when(configuration: .release))]

/// A Swift module. Names have the prefix `Comd`, because SwiftPM requires them to be unique among
/// all packages of a program.
func module(
  _ name: String, _ path: String, _ dependencies: [Target.Dependency] = [],
  exclude: [String] = [], settings: [SwiftSetting] = hot
) -> Target {
  .target(
    name: name, dependencies: dependencies, path: path, exclude: exclude,
    swiftSettings: strict + settings)
}

/// A module in C.
func cModule(
  _ name: String, _ path: String, libraries: [String] = [], exclude: [String] = [],
  settings: [CSetting] = fastC
) -> Target {
  .target(
    name: name, path: path, exclude: exclude, cSettings: settings,
    linkerSettings: libraries.map { .linkedLibrary($0) })
}

func executable(_ name: String, _ path: String, _ dependencies: [Target.Dependency]) -> Target {
  .executableTarget(
    name: name, dependencies: dependencies, path: path, swiftSettings: strict + cold)
}

/// The tests in `Tests/FOLDERTests`.
func tests(_ folder: String, _ dependencies: [Target.Dependency], settings: [SwiftSetting] = cold)
  -> Target
{
  .testTarget(
    name: "\(folder.split(separator: "/").last ?? "")Tests",
    dependencies: dependencies + ["TestSupport"], path: "Tests/\(folder)Tests",
    swiftSettings: strict + settings)
}

let yams = Target.Dependency.product(name: "Yams", package: "Yams")
let logging = Target.Dependency.product(name: "Logging", package: "swift-log")
let heap = Target.Dependency.product(name: "HeapModule", package: "swift-collections")
let nioCore = Target.Dependency.product(name: "NIOCore", package: "swift-nio")
let nioHTTP = Target.Dependency.product(name: "NIOHTTP1", package: "swift-nio")
let nioPosix = Target.Dependency.product(name: "NIOPosix", package: "swift-nio")
let nioEmbedded = Target.Dependency.product(name: "NIOEmbedded", package: "swift-nio")
/// Only SwiftNIO imports it. The program names it to set its lowest version.
let atomics = Target.Dependency.product(name: "Atomics", package: "swift-atomics")
let arguments = Target.Dependency.product(name: "ArgumentParser", package: "swift-argument-parser")
let subprocess = Target.Dependency.product(name: "Subprocess", package: "swift-subprocess")
let system = Target.Dependency.product(name: "SystemPackage", package: "swift-system")

let package = Package(
  name: "comd",
  products: [
    .executable(name: "comd", targets: ["Main"]),
    .executable(name: "comd-dev", targets: ["DeveloperTool"]),
    .executable(name: "hostile-peer", targets: ["HostilePeer"]),
    .library(name: "Comd", targets: ["Comd"]),
    // For Fuzz/, a package of its own because a fuzzer brings its own main.
    .library(name: "ComdClients", targets: ["ComdClients"]),
    .library(name: "ComdFormats", targets: ["ComdFormats"]),
    .library(name: "ComdServer", targets: ["ComdServer"]),
    .library(name: "ComdWire", targets: ["ComdWire"]),
  ],
  dependencies: [
    .package(url: "https://github.com/apple/swift-argument-parser", from: "1.8.2"),
    .package(url: "https://github.com/apple/swift-atomics", from: "1.3.0"),
    .package(url: "https://github.com/apple/swift-collections", from: "1.6.0"),
    .package(url: "https://github.com/apple/swift-log", from: "1.16.2"),
    .package(url: "https://github.com/apple/swift-nio", from: "2.101.2"),
    .package(url: "https://github.com/apple/swift-system", from: "1.8.1"),
    .package(url: "https://github.com/jpsim/Yams", from: "6.2.2"),
    .package(url: "https://github.com/swiftlang/swift-subprocess", from: "1.0.2"),
  ],
  targets: [
    cModule("CComdOpenBLAS", "Sources/System/COpenBLAS"),
    cModule("CComdOpenFiles", "Sources/System/COpenFiles"),
    cModule("CComdOpenSSL", "Sources/System/COpenSSL", libraries: ["crypto"]),
    cModule("CComdCurl", "Sources/System/CCurl", libraries: ["curl"]),
    .systemLibrary(name: "CComdZeroMQ", path: "Sources/System/CZeroMQ"),
    .systemLibrary(name: "CComdSQLite", path: "Sources/System/CSQLite"),

    module("ComdBasics", "Sources/Common/Basics", settings: numeric),
    module("ComdPlatform", "Sources/Common/Platform", ["ComdBasics", subprocess, system]),

    module("ComdMessages", "Sources/Protocol/Messages", ["ComdBasics"], settings: inlined),
    module(
      "ComdBlobStore", "Sources/Protocol/BlobStore",
      ["ComdMessages", "ComdPlatform", "CComdOpenSSL"]),
    cModule("CComdProtocol", "Sources/Protocol/CProtocol", libraries: ["protobuf-c"]),
    module(
      "ComdWire", "Sources/Protocol/Wire",
      [
        "ComdMessages", "ComdPlatform", "CComdOpenFiles", "CComdOpenSSL", "CComdProtocol",
        "CComdZeroMQ",
      ], settings: hot + marksUnsafe),

    cModule("CComdKernels", "Sources/Engine/CKernels"),
    cModule(
      "CComdImages", "Sources/Engine/CImages",
      libraries: ["gif", "jpeg", "png", "tiff", "webp", "z"],
      settings: fastC + [.unsafeFlags(["-ftrivial-auto-var-init=zero"])]),
    module(
      "ComdKernels", "Sources/Engine/Kernels", ["ComdBasics", "CComdKernels", "CComdOpenBLAS"],
      settings: numeric + marksUnsafe),
    module(
      "ComdFormats", "Sources/Engine/Formats", ["ComdBasics", "ComdPlatform", "CComdImages", heap],
      settings: numeric + marksUnsafe),
    module(
      "ComdTransformer", "Sources/Engine/Transformer", ["ComdFormats", "ComdKernels"],
      settings: numeric),
    module("ComdChat", "Sources/Engine/Chat", ["ComdMessages"]),
    module("ComdBackends", "Sources/Engine/Backends", ["ComdChat", "ComdTransformer"]),
    module(
      "ComdClients", "Sources/Engine/Clients", ["ComdBlobStore", "ComdFormats", "CComdCurl"],
      settings: hot + marksUnsafe),

    module("ComdData", "Sources/Data", ["ComdFormats", "ComdMessages"]),
    cModule("CComdShapesModels", "Sources/Shapes/CShapesModels"),
    module(
      "ComdShapes", "Sources/Shapes", ["ComdChat", "ComdFormats", "CComdShapesModels"],
      exclude: ["CShapesModels"]),
    module(
      "ComdServer", "Sources/Server",
      ["ComdBackends", "ComdBlobStore", "CComdOpenFiles", nioCore, nioHTTP, nioPosix],
      settings: cold + marksUnsafe),

    module(
      "ComdCoordinatorCore", "Sources/Coordinator/CoordinatorCore", ["ComdMessages", heap],
      settings: inlined),
    module("ComdStore", "Sources/Coordinator/Store", ["ComdBlobStore", "ComdWire", "CComdSQLite"]),
    module(
      "ComdCoordinatorRuntime", "Sources/Coordinator/CoordinatorRuntime",
      ["ComdClients", "ComdCoordinatorCore", "ComdData", "ComdStore", logging]),

    module("ComdWorkerCore", "Sources/Worker/WorkerCore", ["ComdMessages"], settings: inlined),
    module(
      "ComdWorkerRuntime", "Sources/Worker/WorkerRuntime",
      ["ComdBackends", "ComdClients", "ComdWire", "ComdWorkerCore", logging]),

    // The recipes' rules come first, because the settings and the report have their types.
    module("ComdSharedRules", "Sources/Recipes/Shared/Rules", ["ComdChat", "ComdData"]),
    module("ComdOpenEndedRules", "Sources/Recipes/OpenEnded/Rules", ["ComdSharedRules"]),
    module(
      "ComdTaskRules", "Sources/Recipes/Task/Rules", ["ComdKernels", "ComdSharedRules"],
      settings: numeric),
    module(
      "ComdSettings", "Sources/Recipes/Settings",
      ["ComdClients", "ComdOpenEndedRules", "ComdTaskRules", yams], settings: cold),
    module(
      "ComdSharedSteps", "Sources/Recipes/Shared/Steps",
      ["ComdBackends", "ComdCoordinatorRuntime", "ComdSettings"]),
    module("ComdOpenEnded", "Sources/Recipes/OpenEnded", ["ComdSharedSteps"], exclude: ["Rules"]),
    module(
      "ComdTask", "Sources/Recipes/Task", ["ComdSharedSteps"], exclude: ["Rules"], settings: cold),
    module("ComdLabeling", "Sources/Recipes/Labeling", ["ComdTask"], settings: numeric),

    module(
      "Comd", "Sources/Comd", ["ComdLabeling", "ComdOpenEnded", "ComdWorkerRuntime"],
      settings: cold),

    cModule("CComdPages", "Sources/CommandLine/CPages", exclude: ["files"]),
    module(
      "CommandLineTool", "Sources/CommandLine",
      ["Comd", "ComdServer", "ComdShapes", "CComdPages", arguments], exclude: ["CPages", "Main"],
      settings: cold),
    executable("Main", "Sources/CommandLine/Main", ["CommandLineTool", atomics]),

    // For people who work on comd: `make build` compiles none of it.
    module("Simulation", "Development/Simulation", ["ComdCoordinatorCore", "ComdWorkerCore"]),
    module("ModelTools", "Development/ModelTools", ["ComdTransformer"], settings: numeric),
    module(
      "ShapesTraining", "Development/ShapesTraining",
      ["ComdOpenEndedRules", "ComdShapes", "ModelTools"]),
    module(
      "Measurements", "Development/Measurements",
      ["ComdSharedSteps", "ComdWorkerRuntime", "ModelTools"]),
    executable(
      "DeveloperTool", "Development/DeveloperTool",
      ["CommandLineTool", "Measurements", "ShapesTraining", "Simulation"]),

    // What tests of several modules use.
    module("TestSupport", "Tests/Support/TestSupport", ["ComdMessages", "ComdPlatform"]),
    module(
      "ClusterFixtures", "Tests/Support/ClusterFixtures", ["ShapesTraining", logging],
      settings: cold),
    module("RandomMessages", "Tests/Support/RandomMessages", ["TestSupport", "ComdWire"]),
    // For scripts/hostile.py.
    executable("HostilePeer", "Tests/Support/HostilePeer", ["RandomMessages", "ComdKernels"]),

    tests("Support/TestSupport", []),
    tests("Common/Basics", []),
    tests("Common/Platform", []),
    tests("Protocol/Messages", []),
    tests("Protocol/BlobStore", ["ComdBlobStore"]),
    tests("Protocol/Wire", ["RandomMessages"]),
    // Their naive references compute a lot.
    tests("Engine/Kernels", ["ComdKernels"], settings: hot),
    tests("Engine/Formats", ["ComdFormats"]),
    tests("Engine/Transformer", ["ModelTools"]),
    tests("Engine/Chat", ["ComdChat"]),
    tests("Engine/Backends", ["ComdBackends", "ComdBlobStore", "ClusterFixtures"]),
    tests("Engine/Clients", ["ComdClients"]),
    tests("Data", ["ComdData"]),
    tests("Shapes", ["ShapesTraining"]),
    tests("Server", ["ComdServer", "ComdClients", "ClusterFixtures", nioEmbedded]),
    tests("Coordinator/CoordinatorCore", ["ComdCoordinatorCore"]),
    tests("Coordinator/Store", ["ComdSharedSteps", "Simulation"]),
    tests("Coordinator/CoordinatorRuntime", ["ClusterFixtures", "Measurements"]),
    tests("Worker/WorkerCore", ["ComdWorkerCore"]),
    tests("Worker/WorkerRuntime", ["ClusterFixtures", "Measurements"]),
    tests("Recipes", ["Comd", "ClusterFixtures"]),
    tests("Comd", ["Comd", "ComdShapes"]),
    tests("CommandLine", ["ClusterFixtures", "DeveloperTool", "Main"]),
    tests("Development/ShapesTraining", ["ShapesTraining"]),
    tests("Development/Simulation", ["Simulation"]),
    tests("Tidy", []),
    // The examples of docs/extending.md.
    .testTarget(
      name: "ExtendingTests", dependencies: ["Comd", "ComdShapes", "TestSupport"],
      path: "Examples/extending", swiftSettings: strict + cold),
  ]
)

// `make test` compiles the targets of the package in `Fuzz/`, so that a change that breaks one is
// seen. They are linked into nothing, and need `-enable-testing`, which a plain build has not.
if Context.environment["COMPILE_FUZZ_TARGETS"] != nil {
  let modules: KeyValuePairs<String, [Target.Dependency]> = [
    "GGUF": ["ComdFormats"], "Safetensors": ["ComdFormats"], "Tokenizer": ["ComdFormats"],
    "Images": ["ComdFormats"], "Wire": ["ComdWire"],
    "HTTP": ["ComdServer", nioEmbedded],
    "Chat": ["ComdServer", "ComdClients"],
  ]
  package.targets += modules.map { name, dependencies in
    .target(
      name: "UnlinkedFuzz\(name)", dependencies: dependencies, path: "Fuzz/Sources/Fuzz\(name)",
      swiftSettings: cold + [
        .treatAllWarnings(as: .error), .enableUpcomingFeature("MemberImportVisibility"),
      ])
  }
}

// SwiftPM recompiles a module only if one of its direct dependencies has changed. A module that
// uses a type of an indirect one would keep that type's old layout, so all are made direct.
func namedDependencies(of target: Target) -> Set<String> {
  Set(
    target.dependencies.compactMap { if case .byNameItem(let name, _) = $0 { name } else { nil } })
}
for target in package.targets {
  var added: [String]
  repeat {
    let direct = namedDependencies(of: target)
    let indirect = package.targets.filter { direct.contains($0.name) }.flatMap(namedDependencies)
    added = Set(indirect).subtracting(direct).sorted()
    target.dependencies += added.map { .byName(name: $0) }
  } while !added.isEmpty
}

// `make sanitize` names the test targets that it runs, so that only their modules are compiled.
if let names = Context.environment["COMD_TEST_TARGETS"]?.split(separator: "|") {
  package.targets.removeAll { $0.isTest && !names.contains($0.name.dropLast("Tests".count)) }
}
