// swift-tools-version: 6.2
import PackageDescription

// The modules, and what each may import: ARCHITECTURE.md says what each is for.
// An import that is not declared here fails the build (`make build` passes
// `--explicit-target-dependency-import-check error`).

let strict: [SwiftSetting] = [
  .treatAllWarnings(as: .error),
  .enableUpcomingFeature("ExistentialAny"),
  .enableUpcomingFeature("MemberImportVisibility"),
  .enableUpcomingFeature("InternalImportsByDefault"),
]
/// Modules that may hold unsafe pointers; every use is marked.
let unsafeModule: [SwiftSetting] = strict + [.strictMemorySafety()]
/// On arm64, clang would fuse `a * b + c` into one operation, which rounds differently.
let fastC: [CSetting] = [.unsafeFlags(["-O3", "-ffp-contract=off", "-Wall", "-Werror"])]

/// For generic types that others use with every message: they are made for the types that these put
/// into them, and need not look up at run time what these are.
let inlined: [SwiftSetting] = [
  .unsafeFlags(["-cross-module-optimization"], .when(configuration: .release))
]

#if compiler(>=6.3)
  let noOptimization = ["-Onone"]
#else
  // Debian's Swift 6.2, which `make arm64` uses, fails an assertion in this pass.
  let noOptimization = ["-Onone", "-Xllvm", "-sil-disable-pass=use-prespecialized"]
#endif

/// For tests and for what only calls other modules: compiled four times as fast.
let unoptimized: [SwiftSetting] = [.unsafeFlags(noOptimization, .when(configuration: .release))]

/// For what computes with weights: its tests would take minutes in a debug build otherwise.
let optimized: [SwiftSetting] = [.unsafeFlags(["-O"], .when(configuration: .debug))]

/// The folder of a module: `Domain` for `ComdDomain`, and `CImages` for `CComdImages`. Module names
/// have the prefix because SwiftPM requires them to be unique among all packages of a program.
func folder(of module: String) -> String {
  module.hasPrefix("CComd") ? "C" + module.dropFirst(5) : String(module.dropFirst(4))
}

/// A module in the folder `Sources/AREA/NAME`.
func module(
  _ area: String, _ name: String, _ dependencies: [Target.Dependency] = [],
  settings: [SwiftSetting] = strict
) -> Target {
  .target(
    name: name, dependencies: dependencies, path: "Sources/\(area)/\(folder(of: name))",
    swiftSettings: settings)
}

/// A module that is an area of its own, in the folder `Sources/NAME`.
func module(_ name: String, _ dependencies: [Target.Dependency], settings: [SwiftSetting]) -> Target
{
  .target(
    name: name, dependencies: dependencies, path: "Sources/\(folder(of: name))",
    swiftSettings: settings)
}

/// A module in C.
func cModule(
  _ area: String, _ name: String, libraries: [String] = [], exclude: [String] = [],
  settings: [CSetting] = fastC
) -> Target {
  .target(
    name: name, path: "Sources/\(area)/\(folder(of: name))", exclude: exclude, cSettings: settings,
    linkerSettings: libraries.map { .linkedLibrary($0) })
}

/// The tests of a module, in `Tests/AREA/NAMETests`.
func tests(
  _ area: String, _ name: String, _ dependencies: [Target.Dependency] = [],
  settings: [SwiftSetting] = strict + unoptimized
) -> Target {
  let isForDevelopment = ["TestSupport", "ShapesTraining"].contains(name)
  let tested = Target.Dependency.byName(name: isForDevelopment ? name : "Comd" + name)
  return .testTarget(
    name: name + "Tests", dependencies: [tested] + dependencies,
    path: "Tests/\(area)/\(name)Tests", swiftSettings: settings)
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

let package = Package(
  name: "comd",
  products: [
    .executable(name: "comd", targets: ["Main"]),
    .executable(name: "comd-dev", targets: ["DeveloperTool"]),
    .executable(name: "hostile-peer", targets: ["HostilePeer"]),
    .library(name: "Comd", targets: ["Comd"]),
    // For Fuzz/, a package of its own because a fuzzer brings its own main.
    .library(name: "ComdChatServer", targets: ["ComdChatServer"]),
    .library(name: "ComdEndpoints", targets: ["ComdEndpoints"]),
    .library(name: "ComdFormats", targets: ["ComdFormats"]),
    .library(name: "ComdHTTP", targets: ["ComdHTTP"]),
    .library(name: "ComdHTTPClient", targets: ["ComdHTTPClient"]),
    .library(name: "ComdWireFormat", targets: ["ComdWireFormat"]),
  ],
  dependencies: [
    .package(url: "https://github.com/apple/swift-argument-parser", from: "1.8.2"),
    .package(url: "https://github.com/apple/swift-atomics", from: "1.3.0"),
    .package(url: "https://github.com/apple/swift-collections", from: "1.6.0"),
    .package(url: "https://github.com/apple/swift-log", from: "1.16.2"),
    .package(url: "https://github.com/apple/swift-nio", from: "2.101.2"),
    .package(url: "https://github.com/jpsim/Yams", from: "6.2.2"),
  ],
  targets: [
    // What all others share.
    module("Common", "ComdModelTypes"),
    module("Common", "ComdDomain", ["ComdModelTypes"]),
    module("Common", "ComdLocks"),
    module("Common", "ComdLocations"),
    module("Common", "ComdExecutors", ["ComdLocks"]),
    module("Common", "ComdJSON", settings: strict + optimized),
    module("Common", "ComdSchemas", ["ComdJSON"], settings: strict + optimized),
    module("Common", "ComdBlobStore", ["ComdDomain", "ComdLocks", "CComdOpenSSL"]),

    // Reads and validates `cluster.yaml`.
    module(
      "ComdSettings",
      [
        "ComdDomain", "ComdChatTemplates", "ComdDistillation", "ComdFormats", "ComdLocations",
        "ComdSchemas", "ComdTasks", yams,
      ],
      settings: strict + unoptimized),

    // The paper as pure functions, readers of users' datasets, the scorers.
    module("Method", "ComdDistillation", ["ComdDomain", "ComdChatTemplates", "ComdJSON"]),
    module("Method", "ComdDatasets", ["ComdDomain", "ComdBlobStore", "ComdFormats", "ComdJSON"]),
    module(
      "Method", "ComdTasks",
      [
        "ComdChatTemplates", "ComdDistillation", "ComdDomain", "ComdEvaluation", "ComdFormats",
        "ComdJSON", "ComdModelTypes", "ComdSchemas",
      ], settings: strict + optimized),
    module(
      "Method", "ComdProbing", ["ComdKernels", "ComdModelTypes"], settings: strict + optimized),
    module(
      "Method", "ComdEvaluation",
      ["ComdDatasets", "ComdDistillation", "ComdDomain", "ComdModelTypes"]),

    // The wire format and its transports.
    module("Protocol", "ComdExchangePlan", ["ComdDomain"], settings: strict + inlined),
    cModule("Protocol", "CComdProtocol", libraries: ["protobuf-c"]),
    module("Protocol", "ComdWireFormat", ["ComdDomain", "CComdProtocol"], settings: unsafeModule),
    module(
      "Protocol", "ComdTransport", ["ComdLocks", "CComdZeroMQ", "CComdOpenFiles", "CComdOpenSSL"],
      settings: unsafeModule),
    module(
      "Protocol", "ComdHTTP", ["CComdOpenFiles", nioCore, nioHTTP, nioPosix], settings: unsafeModule
    ),
    module(
      "Protocol", "ComdHTTPClient", ["CComdCurl", "ComdLocations", "ComdLocks"],
      settings: unsafeModule),

    // Models, from file to logits to gradients.
    cModule("Engine", "CComdKernels"),
    cModule(
      "Engine", "CComdImages", libraries: ["gif", "jpeg", "png", "tiff", "webp", "z"],
      settings: fastC + [.unsafeFlags(["-ftrivial-auto-var-init=zero"])]),
    module(
      "Engine", "ComdKernels", ["ComdModelTypes", "CComdKernels", "CComdOpenBLAS"],
      settings: unsafeModule + optimized),
    module(
      "Engine", "ComdFormats", ["ComdModelTypes", "CComdImages", "ComdJSON", "ComdLocks", heap],
      settings: unsafeModule + optimized),
    module(
      "Engine", "ComdTransformer",
      ["ComdModelTypes", "ComdKernels", "ComdFormats", "ComdLocks", "ComdSchemas"],
      settings: strict + optimized),
    module("Engine", "ComdChatTemplates", ["ComdDomain"]),
    module(
      "Engine", "ComdPromptEncoding",
      [
        "ComdDomain", "ComdChatTemplates", "ComdFormats", "ComdKernels", "ComdLocks", "ComdSchemas",
        "ComdTransformer",
      ]),
    module(
      "Engine", "ComdInference",
      [
        "ComdDomain", "ComdExecutors", "ComdFormats", "ComdKernels", "ComdPromptEncoding",
        "ComdSchemas", "ComdTransformer",
      ]),
    module(
      "Engine", "ComdTorch",
      [
        "ComdDomain", "ComdExecutors", "ComdFormats", "ComdInference", "ComdKernels", "ComdLocks",
        "ComdModelTypes", "ComdSchemas", "ComdTransformer",
      ]),
    module(
      "Engine", "ComdHub",
      [
        "ComdDomain", "ComdBlobStore", "ComdFormats", "ComdHTTPClient", "ComdLocations",
        "ComdLocks", "CComdOpenSSL",
      ],
      settings: strict + unoptimized),
    module(
      "Engine", "ComdEndpoints",
      [
        "ComdDomain", "ComdFormats", "ComdExecutors", "ComdHTTPClient", "ComdJSON", "ComdLocations",
        "ComdLocks", "ComdSchemas",
      ],
      settings: unsafeModule),
    module(
      "Engine", "ComdChatServer",
      [
        "ComdDomain", "ComdChatTemplates", "ComdBlobStore", "ComdModelTypes", "ComdFormats",
        "ComdKernels", "ComdTransformer",
        "ComdPromptEncoding", "ComdInference", "ComdHTTP", "ComdJSON", "ComdLocks", "ComdSchemas",
      ], settings: strict + unoptimized),

    // Scheduling and storage.
    module(
      "Coordinator", "ComdCoordinatorCore",
      ["ComdDomain", "ComdExchangePlan", heap],
      settings: strict + inlined),
    module(
      "Coordinator", "ComdStore",
      [
        "ComdDomain", "ComdDistillation", "ComdBlobStore", "ComdWireFormat", "ComdExecutors",
        "ComdEvaluation", "ComdLocations", "ComdLocks", "ComdTasks", "CComdSQLite",
      ]),
    module(
      "Coordinator", "ComdCoordinatorRuntime",
      [
        "ComdBlobStore", "ComdCoordinatorCore", "ComdDatasets", "ComdDomain", "ComdEndpoints",
        "ComdExecutors", "ComdFormats", "ComdLocations", "ComdLocks", "ComdSettings", "ComdStore",
        "ComdTransport", "ComdWireFormat", logging,
      ]),

    // The methods of distillation, with what they read and write.
    module(
      "ComdRecipes",
      [
        "ComdBlobStore", "ComdChatTemplates", "ComdCoordinatorCore", "ComdCoordinatorRuntime",
        "ComdDatasets", "ComdDistillation", "ComdDomain", "ComdEvaluation", "ComdExecutors",
        "ComdFormats", "ComdInference", "ComdJSON", "ComdKernels", "ComdLocations", "ComdLocks",
        "ComdModelTypes", "ComdProbing", "ComdPromptEncoding", "ComdSchemas", "ComdSettings",
        "ComdStore", "ComdTasks", "ComdTransformer", "ComdWireFormat", logging,
      ], settings: strict),

    // The dashboard's files are built into the program.
    cModule("Coordinator", "CComdPages", exclude: ["files"]),
    module(
      "Coordinator", "ComdDashboard",
      [
        "ComdCoordinatorRuntime", "ComdCoordinatorCore", "CComdPages", "ComdDomain", "ComdHTTP",
        "ComdLocks", "ComdSettings",
        "ComdStore",
      ],
      settings: unsafeModule + unoptimized),

    // Generation, a training step, the cache.
    module(
      "Worker", "ComdWorkerCore", ["ComdDomain", "ComdExchangePlan"], settings: strict + inlined),
    module(
      "Worker", "ComdWorkerRuntime",
      [
        "ComdDomain", "ComdChatTemplates", "ComdDistillation", "ComdWorkerCore", "ComdExchangePlan",
        "ComdWireFormat",
        "ComdTransport",
        "ComdSettings", "ComdBlobStore", "ComdModelTypes", "ComdTransformer", "ComdFormats",
        "ComdKernels", "ComdExecutors",
        "ComdPromptEncoding", "ComdEndpoints", "ComdInference", "ComdLocations", "ComdLocks",
        "ComdTorch", logging,
      ]),

    // The built-in example world.
    cModule("Shapes", "CComdShapesModels"),
    .target(
      name: "ComdShapes",
      dependencies: ["ComdDomain", "ComdChatTemplates", "ComdFormats", "CComdShapesModels"],
      path: "Sources/Shapes", exclude: ["CShapesModels"], swiftSettings: strict),

    // The system's libraries.
    cModule("System", "CComdOpenBLAS"),
    cModule("System", "CComdOpenFiles"),
    cModule("System", "CComdOpenSSL", libraries: ["crypto"]),
    cModule("System", "CComdCurl", libraries: ["curl"]),
    .systemLibrary(name: "CComdZeroMQ", path: "Sources/System/CZeroMQ"),
    .systemLibrary(name: "CComdSQLite", path: "Sources/System/CSQLite"),

    // The library: students, predictions and runs.
    .target(
      name: "Comd",
      dependencies: [
        "ComdBlobStore", "ComdChatTemplates", "ComdCoordinatorCore", "ComdCoordinatorRuntime",
        "ComdDatasets",
        "ComdDistillation", "ComdDomain", "ComdEndpoints", "ComdEvaluation", "ComdExecutors",
        "ComdFormats", "ComdHTTPClient",
        "ComdHub", "ComdInference", "ComdJSON", "ComdKernels", "ComdLocations", "ComdLocks",
        "ComdModelTypes", "ComdPromptEncoding",
        "ComdRecipes", "ComdSchemas", "ComdSettings", "ComdStore", "ComdTasks", "ComdTransformer",
        "ComdTorch", "ComdTransport",
        "ComdWireFormat", "ComdWorkerRuntime", logging,
      ], swiftSettings: strict),

    .target(
      name: "CommandLineTool",
      dependencies: [
        "Comd", "ComdInference",
        "ComdDomain", "ComdChatTemplates", "ComdDistillation", "ComdExchangePlan",
        "ComdCoordinatorCore", "ComdWireFormat",
        "ComdTransport", "ComdStore", "ComdSettings", "ComdBlobStore", "ComdModelTypes",
        "ComdKernels", "ComdFormats",
        "ComdTransformer", "ComdCoordinatorRuntime", "ComdWorkerRuntime", "ComdDatasets",
        "ComdEvaluation", "ComdExecutors",
        "ComdPromptEncoding", "ComdJSON", "ComdSchemas", "ComdTasks", "ComdRecipes",
        "ComdChatServer", "ComdDashboard", "ComdEndpoints", "ComdHTTPClient", "ComdHub",
        "ComdShapes", "ComdLocations", "ComdLocks", "ComdTorch",
        "CComdOpenFiles", arguments,
        logging,
      ],
      path: "Sources/CommandLine", exclude: ["Main"], swiftSettings: strict + unoptimized),
    .executableTarget(
      name: "Main", dependencies: ["CommandLineTool", atomics], path: "Sources/CommandLine/Main",
      swiftSettings: strict + unoptimized),

    // For people who work on comd: `make build` compiles none of it.
    .target(
      name: "Simulation",
      dependencies: ["ComdDomain", "ComdExchangePlan", "ComdCoordinatorCore", "ComdWorkerCore"],
      path: "Development/Simulation", swiftSettings: strict),
    .target(
      name: "ModelTools",
      dependencies: ["ComdModelTypes", "ComdFormats", "ComdKernels", "ComdTransformer"],
      path: "Development/ModelTools", swiftSettings: strict + optimized),
    .target(
      name: "ShapesTraining",
      dependencies: [
        "ComdDomain", "ComdChatTemplates", "ComdDistillation", "ComdShapes", "ComdModelTypes",
        "ComdFormats", "ComdKernels",
        "ModelTools", "ComdTransformer",
      ],
      path: "Development/ShapesTraining", swiftSettings: strict),
    .target(
      name: "Measurements",
      dependencies: [
        "ComdCoordinatorRuntime", "ComdCoordinatorCore", "ComdDistillation", "ComdDomain",
        "ComdChatTemplates",
        "ComdExchangePlan",
        "ComdExecutors",
        "ComdFormats", "ComdBlobStore", "ComdKernels", "ComdPromptEncoding", "ComdWireFormat",
        "ComdStore", "ComdTransformer",
        "ModelTools", "ComdTransport", "ComdWorkerRuntime", logging,
      ],
      path: "Development/Measurements", swiftSettings: strict),
    .executableTarget(
      name: "DeveloperTool",
      dependencies: [
        "Comd", "CommandLineTool", "ComdCoordinatorRuntime", "ComdDatasets", "ComdDistillation",
        "ComdDomain",
        "ComdChatTemplates", "ComdExecutors", "ComdPromptEncoding",
        "ComdFormats", "ComdBlobStore", "ComdKernels", "ComdModelTypes", "ComdWireFormat",
        "ComdSettings", "ShapesTraining",
        "Measurements", "ComdCoordinatorCore", "Simulation", "ComdStore", "ComdTransformer",
        "ComdTransport",
        "ComdExchangePlan", "ModelTools", "ComdWorkerRuntime", "ComdLocks", arguments,
      ],
      path: "Development/DeveloperTool", swiftSettings: strict + unoptimized),

    // What tests of several modules use.
    .target(
      name: "TestSupport", dependencies: ["ComdDomain", "ComdExecutors", "ComdLocks"],
      path: "Tests/Support/TestSupport",
      swiftSettings: strict),
    .target(
      name: "ClusterFixtures",
      dependencies: [
        "ComdModelTypes", "ComdFormats", "ComdKernels", "ModelTools", "ComdShapes",
        "ShapesTraining", "ComdTransformer", "ComdLocks", logging,
      ],
      path: "Tests/Support/ClusterFixtures", swiftSettings: strict),
    .target(
      name: "RandomMessages", dependencies: ["TestSupport", "ComdDomain", "ComdWireFormat"],
      path: "Tests/Support/RandomMessages", swiftSettings: strict),
    // For scripts/hostile.py.
    .executableTarget(
      name: "HostilePeer",
      dependencies: [
        "RandomMessages", "TestSupport", "ComdDomain", "ComdKernels", "ComdWireFormat",
        "ComdTransport",
      ],
      path: "Tests/Support/HostilePeer", swiftSettings: strict),
    tests("Support", "TestSupport"),

    tests("Common", "Domain", ["TestSupport"]),
    tests("Common", "Locations", ["TestSupport"]),
    tests("Common", "Schemas", ["ComdJSON", "ComdModelTypes"]),
    tests("Common", "BlobStore", ["TestSupport", "ComdDomain"]),
    .testTarget(
      name: "SettingsTests",
      dependencies: [
        "ComdSettings", "TestSupport", "ComdDomain", "ComdChatTemplates", "ComdDistillation",
        "ComdTasks",
      ],
      swiftSettings: strict + unoptimized),
    tests("Method", "Distillation", ["TestSupport", "ComdDomain", "ComdChatTemplates"]),
    tests("Method", "Datasets", ["TestSupport", "ComdDomain", "ComdBlobStore"]),
    tests(
      "Method", "Tasks",
      [
        "TestSupport", "ComdDistillation", "ComdDomain", "ComdEvaluation", "ComdFormats",
        "ComdKernels", "ComdModelTypes", "ComdProbing", "ComdSchemas",
      ]),
    tests("Method", "Probing", ["ComdKernels", "ComdModelTypes"]),
    tests(
      "Method", "Evaluation",
      ["TestSupport", "ComdDatasets", "ComdDistillation", "ComdDomain", "ComdModelTypes"]),
    tests("Protocol", "ExchangePlan", ["ComdDomain"]),
    tests("Protocol", "WireFormat", ["TestSupport", "RandomMessages", "ComdDomain"]),
    tests("Protocol", "Transport", ["TestSupport", "CComdOpenFiles", "CComdOpenSSL"]),
    tests("Protocol", "HTTP", ["TestSupport", nioCore, nioEmbedded]),
    // Their naive twins compute a lot.
    tests("Engine", "Kernels", ["TestSupport", "ComdModelTypes"], settings: strict),
    tests("Engine", "Formats", ["TestSupport", "ComdModelTypes", "ComdJSON"]),
    tests(
      "Engine", "Transformer",
      [
        "TestSupport", "ComdModelTypes", "ComdKernels", "ComdFormats", "ComdJSON", "ComdLocks",
        "ModelTools", "ComdSchemas",
      ]),
    tests(
      "Engine", "PromptEncoding",
      [
        "TestSupport", "ClusterFixtures", "ComdDomain", "ComdFormats", "ComdBlobStore",
        "ComdChatTemplates", "ComdLocks", "ComdTransformer",
      ]),
    tests(
      "Engine", "Inference",
      [
        "ComdBlobStore", "ClusterFixtures", "ComdDomain", "ComdFormats", "ComdKernels", "ComdLocks",
        "TestSupport",
        "ComdTransformer",
      ]),
    tests("Engine", "Torch", ["TestSupport", "ComdDomain", "ComdLocks"]),
    tests("Engine", "ChatTemplates", ["TestSupport", "ComdDomain"]),
    tests(
      "Engine", "Endpoints",
      ["TestSupport", "ComdDomain", "ComdFormats", "ComdHTTPClient", "ComdExecutors", "ComdLocks"]),
    tests(
      "Engine", "ChatServer",
      [
        "ClusterFixtures", "ComdDomain", "ComdChatTemplates", "ComdEndpoints", "ComdFormats",
        "ComdKernels",
        "ComdInference", "ModelTools", "ComdPromptEncoding", "TestSupport", "ComdTransformer",
      ]),
    tests(
      "Coordinator", "CoordinatorCore",
      ["TestSupport", "ComdDomain", "ComdExchangePlan"]),
    tests(
      "Coordinator", "Store",
      [
        "TestSupport", "ComdDomain", "ComdBlobStore", "ComdDistillation", "ComdLocks",
        "ComdTasks", "Simulation",
      ]),
    tests(
      "Coordinator", "CoordinatorRuntime",
      [
        "TestSupport", "ClusterFixtures", "ComdBlobStore", "ComdChatTemplates",
        "ComdCoordinatorCore", "ComdDatasets", "ComdDomain", "ComdLocks", "ComdPromptEncoding",
        "ComdSettings", "ComdStore", "ComdTransport", "ComdWireFormat", "ComdWorkerRuntime",
        logging,
      ]),
    tests(
      "Coordinator", "Dashboard",
      [
        "TestSupport", "ComdCoordinatorRuntime", "ComdCoordinatorCore", "ComdDomain", "ComdLocks",
        "ComdSettings",
      ]),
    .testTarget(
      name: "RecipesTests",
      dependencies: [
        "ComdRecipes", "TestSupport", "ClusterFixtures", "ComdBlobStore", "ComdChatTemplates",
        "ComdCoordinatorCore", "ComdCoordinatorRuntime", "ComdDatasets", "ComdDistillation",
        "ComdDomain", "ComdEvaluation", "ComdFormats", "ComdLocks", "ComdPromptEncoding",
        "ComdSchemas", "ComdSettings", "ComdStore", "ComdTasks", "ComdTransport", "ComdWireFormat",
        "ComdWorkerRuntime", logging,
      ],
      swiftSettings: strict + unoptimized),
    tests("Worker", "WorkerCore", ["TestSupport", "ComdDomain", "ComdExchangePlan"]),
    tests(
      "Worker", "WorkerRuntime",
      [
        "TestSupport", "ClusterFixtures", "ComdDomain", "ComdWorkerCore", "ComdExchangePlan",
        "ComdWireFormat", "ComdChatTemplates", "ComdInference", "ComdPromptEncoding", "ComdTorch",
        "ComdTransport", "ComdBlobStore", "ComdTransformer", "ComdKernels", "ComdExecutors",
        "Measurements", logging,
      ]),
    tests("Shapes", "Shapes", ["TestSupport", "ComdDomain", "ShapesTraining"]),
    tests(
      "Shapes", "ShapesTraining",
      [
        "TestSupport", "ComdDomain", "ComdDistillation", "ComdShapes", "ComdFormats", "ComdKernels",
        "ComdTransformer",
      ]),
    .testTarget(
      name: "SimulationTests",
      dependencies: ["Simulation", "ComdCoordinatorCore", "ComdDomain", "ComdExchangePlan"],
      swiftSettings: strict + unoptimized),
    .testTarget(
      name: "ComdTests",
      dependencies: [
        "Comd", "ComdDomain", "ComdFormats", "ComdLocks", "ComdRecipes", "ComdSettings",
        "ComdShapes", "ComdStore", "ComdTasks",
        "TestSupport",
      ],
      swiftSettings: strict + unoptimized),
    .testTarget(
      name: "CommandLineTests",
      dependencies: [
        "Comd", "CommandLineTool", "ClusterFixtures", "TestSupport", "ComdCoordinatorRuntime",
        "ComdEvaluation", "ComdJSON",
        "ComdDomain",
        "ComdChatTemplates",
        "ComdBlobStore",
        "ComdWireFormat", "ComdSettings", "ComdStore", "ComdTransport", "ComdFormats",
        "ComdKernels", "ComdTransformer",
        "ComdShapes", "ComdDatasets", "ComdHTTPClient", "ComdRecipes", "ComdTasks",
        "ComdCoordinatorCore", "CComdSQLite", "DeveloperTool", "ComdHub", "ComdLocks", "Main",
        "ModelTools",
        arguments, logging,
      ], swiftSettings: strict + unoptimized),
    // The examples of docs/extending.md.
    .testTarget(
      name: "ExtendingTests",
      dependencies: [
        "Comd", "ComdCoordinatorRuntime", "ComdDistillation", "ComdDomain", "ComdRecipes",
        "ComdSettings", "ComdShapes", "ComdStore", "ComdTasks", "TestSupport", logging,
      ], path: "Examples/extending", swiftSettings: strict + unoptimized),
    .testTarget(
      name: "TidyTests", dependencies: ["TestSupport"], swiftSettings: strict + unoptimized),
  ]
)

// `make test` compiles the targets of the package in `Fuzz/`, so that a change that breaks one is
// seen. They are linked into nothing, and need `-enable-testing`, which a plain build has not.
if Context.environment["COMPILE_FUZZ_TARGETS"] != nil {
  let modules: KeyValuePairs<String, [Target.Dependency]> = [
    "GGUF": ["ComdFormats"], "Safetensors": ["ComdFormats"], "Tokenizer": ["ComdFormats"],
    "Images": ["ComdFormats"], "Wire": ["ComdWireFormat"],
    "HTTP": ["ComdHTTP", nioCore, nioEmbedded],
    "Chat": ["ComdChatServer", "ComdEndpoints", "ComdHTTPClient"],
  ]
  package.targets += modules.map { name, dependencies in
    .target(
      name: "UnlinkedFuzz\(name)", dependencies: dependencies, path: "Fuzz/Sources/Fuzz\(name)",
      swiftSettings: unoptimized + [
        .treatAllWarnings(as: .error), .enableUpcomingFeature("MemberImportVisibility"),
      ])
  }
}

// `make sanitize` names the test targets that it runs, so that only their modules are compiled.
if let names = Context.environment["COMD_TEST_TARGETS"]?.split(separator: "|") {
  package.targets.removeAll { $0.isTest && !names.contains($0.name.dropLast("Tests".count)) }
}
