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
let fastC: [CSetting] = [.unsafeFlags(["-O3", "-Wall", "-Werror"])]

/// For generic types that others use with every message: they are made for the types that these put
/// into them, and need not look up at run time what these are.
let inlined: [SwiftSetting] = [
  .unsafeFlags(["-cross-module-optimization"], .when(configuration: .release))
]

/// For tests and for what only calls other modules: compiled four times as fast.
let unoptimized: [SwiftSetting] = [.unsafeFlags(["-Onone"], .when(configuration: .release))]

/// For what computes with weights: its tests would take minutes in a debug build otherwise.
let optimized: [SwiftSetting] = [.unsafeFlags(["-O"], .when(configuration: .debug))]

/// A module in the folder `Sources/AREA/NAME`.
func module(
  _ area: String, _ name: String, _ dependencies: [Target.Dependency] = [],
  settings: [SwiftSetting] = strict
) -> Target {
  .target(
    name: name, dependencies: dependencies, path: "Sources/\(area)/\(name)",
    swiftSettings: settings)
}

/// A module that is an area of its own, in the folder `Sources/NAME`.
func module(_ name: String, _ dependencies: [Target.Dependency], settings: [SwiftSetting]) -> Target
{
  .target(name: name, dependencies: dependencies, swiftSettings: settings)
}

/// A module in C.
func cModule(
  _ area: String, _ name: String, libraries: [String] = [], exclude: [String] = [],
  settings: [CSetting] = fastC
) -> Target {
  .target(
    name: name, path: "Sources/\(area)/\(name)", exclude: exclude, cSettings: settings,
    linkerSettings: libraries.map { .linkedLibrary($0) })
}

/// The tests of a module, in `Tests/AREA/NAMETests`.
func tests(
  _ area: String, _ name: String, _ dependencies: [Target.Dependency] = [],
  settings: [SwiftSetting] = strict + unoptimized
) -> Target {
  .testTarget(
    name: name + "Tests", dependencies: [.byName(name: name)] + dependencies,
    path: "Tests/\(area)/\(name)Tests", swiftSettings: settings)
}

let yams = Target.Dependency.product(name: "Yams", package: "Yams")
let logging = Target.Dependency.product(name: "Logging", package: "swift-log")
let heap = Target.Dependency.product(name: "HeapModule", package: "swift-collections")
let nioCore = Target.Dependency.product(name: "NIOCore", package: "swift-nio")
let nioHTTP = Target.Dependency.product(name: "NIOHTTP1", package: "swift-nio")
let nioPosix = Target.Dependency.product(name: "NIOPosix", package: "swift-nio")
let nioEmbedded = Target.Dependency.product(name: "NIOEmbedded", package: "swift-nio")
/// Only SwiftNIO imports it. The program names it to pin its version.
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
    .library(name: "ChatServer", targets: ["ChatServer"]),
    .library(name: "Endpoints", targets: ["Endpoints"]),
    .library(name: "Formats", targets: ["Formats"]),
    .library(name: "HTTP", targets: ["HTTP"]),
    .library(name: "HTTPClient", targets: ["HTTPClient"]),
    .library(name: "Journal", targets: ["Journal", "Distillation", "Tasks"]),
    .library(name: "WireFormat", targets: ["WireFormat"]),
  ],
  dependencies: [
    .package(url: "https://github.com/apple/swift-argument-parser", exact: "1.8.2"),
    .package(url: "https://github.com/apple/swift-atomics", exact: "1.3.0"),
    .package(url: "https://github.com/apple/swift-collections", exact: "1.6.0"),
    .package(url: "https://github.com/apple/swift-log", exact: "1.16.2"),
    .package(url: "https://github.com/apple/swift-nio", exact: "2.101.2"),
    .package(url: "https://github.com/jpsim/Yams", exact: "6.2.2"),
  ],
  targets: [
    // What all others share.
    module("Common", "ModelTypes"),
    module("Common", "Domain", ["ModelTypes"]),
    module("Common", "Locks"),
    module("Common", "Locations"),
    module("Common", "Executors", ["Locks"]),
    module("Common", "JSON", settings: strict + optimized),
    module("Common", "Schemas", ["JSON"], settings: strict + optimized),
    module("Common", "BlobStore", ["Domain", "Locks", "COpenSSL"]),

    // Reads and validates `cluster.yaml`.
    module(
      "Settings",
      [
        "Domain", "ChatTemplates", "Distillation", "Formats", "Locations", "Schemas", "Tasks", yams,
      ],
      settings: strict + unoptimized),

    // The paper as pure functions, readers of users' datasets, the scorers.
    module("Method", "Distillation", ["Domain", "ChatTemplates"]),
    module("Method", "Datasets", ["Domain", "BlobStore", "Formats", "JSON"]),
    module(
      "Method", "Tasks",
      [
        "ChatTemplates", "Distillation", "Domain", "Formats", "JSON", "ModelTypes", "Schemas",
      ], settings: strict + optimized),
    module("Method", "Probing", ["Kernels"], settings: strict + optimized),
    module("Method", "Evaluation", ["Domain", "Distillation", "Datasets"]),

    // The wire format and its transports.
    module("Protocol", "ExchangePlan", ["Domain"], settings: strict + inlined),
    cModule("Protocol", "CProtocol", libraries: ["protobuf-c"]),
    module("Protocol", "WireFormat", ["Domain", "CProtocol"], settings: unsafeModule),
    module(
      "Protocol", "Transport", ["Locks", "CZeroMQ", "COpenFiles", "COpenSSL"],
      settings: unsafeModule),
    module("Protocol", "HTTP", ["COpenFiles", nioCore, nioHTTP, nioPosix], settings: unsafeModule),
    module("Protocol", "HTTPClient", ["CCurl", "Locations", "Locks"], settings: unsafeModule),

    // Models, from file to logits to gradients.
    cModule("Engine", "CKernels"),
    cModule(
      "Engine", "CImages", libraries: ["gif", "jpeg", "png", "tiff", "webp", "z"],
      settings: fastC + [.unsafeFlags(["-ftrivial-auto-var-init=zero"])]),
    module(
      "Engine", "Kernels", ["ModelTypes", "CKernels", "COpenBLAS"],
      settings: unsafeModule + optimized),
    module(
      "Engine", "Formats", ["ModelTypes", "CImages", "JSON", "Locks", heap],
      settings: unsafeModule + optimized),
    module(
      "Engine", "Transformer", ["ModelTypes", "Kernels", "Formats", "Locks", "Schemas"],
      settings: strict + optimized),
    module("Engine", "ChatTemplates", ["Domain"]),
    module(
      "Engine", "PromptEncoding",
      ["Domain", "ChatTemplates", "Formats", "Kernels", "Locks", "Schemas", "Transformer"]),
    module(
      "Engine", "Inference",
      ["Domain", "Executors", "Formats", "Kernels", "PromptEncoding", "Schemas", "Transformer"]),
    module(
      "Engine", "Hub",
      ["Domain", "BlobStore", "Formats", "HTTPClient", "Locations", "Locks", "COpenSSL"],
      settings: strict + unoptimized),
    module(
      "Engine", "Endpoints",
      ["Domain", "Formats", "Executors", "HTTPClient", "JSON", "Locations", "Locks", "Schemas"],
      settings: unsafeModule),
    module(
      "Engine", "ChatServer",
      [
        "Domain", "ChatTemplates", "BlobStore", "ModelTypes", "Formats", "Kernels", "Transformer",
        "PromptEncoding", "Inference", "HTTP", "JSON", "Locks", "Schemas",
      ], settings: strict + unoptimized),

    // Scheduling and storage.
    module(
      "Coordinator", "CoordinatorCore",
      ["Domain", "ChatTemplates", "Distillation", "ExchangePlan", heap],
      settings: strict + inlined),
    module(
      "Coordinator", "Journal",
      ["Domain", "Distillation", "CoordinatorCore", "WireFormat", "CZlib"],
      settings: unsafeModule),
    module(
      "Coordinator", "Store",
      ["Domain", "BlobStore", "WireFormat", "Executors", "Locks", "Tasks", "CSQLite"]),
    module(
      "Coordinator", "CoordinatorRuntime",
      [
        "Domain", "ChatTemplates", "Distillation", "CoordinatorCore", "WireFormat", "Journal",
        "Transport", "Store",
        "Settings", "BlobStore", "Datasets", "Evaluation", "Executors",
        "PromptEncoding", "Formats", "Endpoints", "Locations", "Locks", logging,
      ]),

    // What each recipe reads and writes, and the choice between them.
    module(
      "RecipeFiles",
      [
        "BlobStore", "CoordinatorRuntime", "Datasets", "Distillation", "Domain",
        "Executors", "Formats", "Inference", "Kernels", "Locations", "Probing", "PromptEncoding",
        "Schemas", "Settings", "Store", "Tasks", "Transformer", logging,
      ], settings: strict),

    // The dashboard's files are built into the program.
    cModule("Coordinator", "CPages", exclude: ["files"]),
    module(
      "Coordinator", "Dashboard",
      [
        "CoordinatorRuntime", "CoordinatorCore", "CPages", "Domain", "HTTP", "Locks", "Settings",
        "Store",
      ],
      settings: unsafeModule + unoptimized),

    // Generation, a training step, the cache.
    module("Worker", "WorkerCore", ["Domain", "ExchangePlan"], settings: strict + inlined),
    module(
      "Worker", "WorkerRuntime",
      [
        "Domain", "ChatTemplates", "Distillation", "WorkerCore", "ExchangePlan", "WireFormat",
        "Transport",
        "Settings", "BlobStore", "ModelTypes", "Transformer", "Formats", "Kernels", "Executors",
        "PromptEncoding", "Endpoints", "Inference", "Locations", "Locks", logging,
      ]),

    // The built-in example world.
    cModule("Shapes", "CShapesModels"),
    .target(
      name: "Shapes", dependencies: ["Domain", "ChatTemplates", "Formats", "CShapesModels"],
      exclude: ["CShapesModels"], swiftSettings: strict),

    // The system's libraries.
    cModule("System", "COpenBLAS"),
    cModule("System", "COpenFiles"),
    cModule("System", "COpenSSL", libraries: ["crypto"]),
    cModule("System", "CCurl", libraries: ["curl"]),
    .systemLibrary(name: "CZeroMQ", path: "Sources/System/CZeroMQ"),
    .systemLibrary(name: "CSQLite", path: "Sources/System/CSQLite"),
    .systemLibrary(name: "CZlib", path: "Sources/System/CZlib"),

    // The library: students, predictions and runs.
    module(
      "Comd",
      [
        "BlobStore", "ChatTemplates", "CoordinatorCore", "CoordinatorRuntime", "Datasets",
        "Distillation", "Domain", "Endpoints", "Evaluation", "Executors", "Formats", "HTTPClient",
        "Hub", "Inference", "JSON", "Kernels", "Locations", "Locks", "ModelTypes", "PromptEncoding",
        "RecipeFiles", "Schemas", "Settings", "Store", "Tasks", "Transformer", "Transport",
        "WireFormat", "WorkerRuntime", logging,
      ], settings: strict),

    .target(
      name: "CommandLineTool",
      dependencies: [
        "Comd", "Inference",
        "Domain", "ChatTemplates", "Distillation", "ExchangePlan", "CoordinatorCore", "WireFormat",
        "Transport", "Store", "Settings", "BlobStore", "ModelTypes", "Kernels", "Formats",
        "Transformer", "CoordinatorRuntime", "WorkerRuntime", "Datasets", "Evaluation", "Executors",
        "PromptEncoding", "JSON", "Schemas", "Tasks", "RecipeFiles",
        "ChatServer", "Dashboard", "Endpoints", "HTTPClient", "Hub", "Shapes", "Locations", "Locks",
        "COpenFiles", arguments,
        logging,
      ],
      path: "Sources/CommandLine", exclude: ["Main"], swiftSettings: strict + unoptimized),
    .executableTarget(
      name: "Main", dependencies: ["CommandLineTool", atomics], path: "Sources/CommandLine/Main",
      swiftSettings: strict + unoptimized),

    // For people who work on comd: `make build` compiles none of it.
    .target(
      name: "Simulation",
      dependencies: [
        "Domain", "ChatTemplates", "Distillation", "ExchangePlan", "CoordinatorCore", "WorkerCore",
      ],
      path: "Development/Simulation", swiftSettings: strict),
    .target(
      name: "ModelTools", dependencies: ["ModelTypes", "Formats", "Kernels", "Transformer"],
      path: "Development/ModelTools", swiftSettings: strict + optimized),
    .target(
      name: "ShapesTraining",
      dependencies: [
        "Domain", "ChatTemplates", "Distillation", "Shapes", "ModelTypes", "Formats", "Kernels",
        "ModelTools", "Transformer",
      ],
      path: "Development/ShapesTraining", swiftSettings: strict),
    .target(
      name: "Measurements",
      dependencies: [
        "CoordinatorRuntime", "CoordinatorCore", "Distillation", "Domain", "ChatTemplates",
        "ExchangePlan",
        "Executors",
        "Formats", "BlobStore", "Kernels", "PromptEncoding", "WireFormat", "Store", "Transformer",
        "ModelTools", "Transport", "WorkerRuntime", logging,
      ],
      path: "Development/Measurements", swiftSettings: strict),
    .executableTarget(
      name: "DeveloperTool",
      dependencies: [
        "Comd", "CommandLineTool", "CoordinatorRuntime", "Datasets", "Distillation", "Domain",
        "ChatTemplates", "Executors", "PromptEncoding",
        "Formats", "BlobStore", "Kernels", "ModelTypes", "WireFormat", "Settings", "ShapesTraining",
        "Measurements", "CoordinatorCore", "Simulation", "Store", "Transformer", "Transport",
        "ExchangePlan", "ModelTools", "WorkerRuntime", "Locks", arguments,
      ],
      path: "Development/DeveloperTool", swiftSettings: strict + unoptimized),

    // What tests of several modules use.
    .target(
      name: "TestSupport", dependencies: ["Domain", "Executors", "Locks"],
      path: "Tests/Support/TestSupport",
      swiftSettings: strict),
    .target(
      name: "ClusterFixtures",
      dependencies: [
        "ModelTypes", "Formats", "Kernels", "ModelTools", "Shapes", "ShapesTraining", "Transformer",
      ],
      path: "Tests/Support/ClusterFixtures", swiftSettings: strict),
    .target(
      name: "RandomMessages", dependencies: ["TestSupport", "Domain", "WireFormat"],
      path: "Tests/Support/RandomMessages", swiftSettings: strict),
    // For scripts/hostile.py.
    .executableTarget(
      name: "HostilePeer",
      dependencies: [
        "RandomMessages", "TestSupport", "Domain", "Kernels", "WireFormat", "Transport",
      ],
      path: "Tests/Support/HostilePeer", swiftSettings: strict),
    tests("Support", "TestSupport"),

    tests("Common", "Domain", ["TestSupport"]),
    tests("Common", "Locations", ["TestSupport"]),
    tests("Common", "Schemas", ["JSON", "ModelTypes"]),
    tests("Common", "BlobStore", ["TestSupport", "Domain"]),
    .testTarget(
      name: "SettingsTests",
      dependencies: [
        "Settings", "TestSupport", "Domain", "ChatTemplates", "Distillation", "Tasks",
      ],
      swiftSettings: strict + unoptimized),
    tests("Method", "Distillation", ["TestSupport", "Domain", "ChatTemplates"]),
    tests("Method", "Datasets", ["TestSupport", "Domain", "BlobStore"]),
    tests(
      "Method", "Tasks",
      ["TestSupport", "Domain", "Formats", "Kernels", "ModelTypes", "Probing", "Schemas"]),
    tests("Method", "Probing", ["Kernels", "ModelTypes"]),
    tests("Method", "Evaluation", ["TestSupport", "Domain", "Distillation", "Datasets"]),
    tests("Protocol", "ExchangePlan", ["Domain"]),
    tests("Protocol", "WireFormat", ["TestSupport", "RandomMessages", "Domain"]),
    tests("Protocol", "Transport", ["TestSupport", "COpenFiles", "COpenSSL"]),
    tests("Protocol", "HTTP", ["TestSupport", nioCore, nioEmbedded]),
    // Their naive twins compute a lot.
    tests("Engine", "Kernels", ["TestSupport", "ModelTypes"], settings: strict),
    tests("Engine", "Formats", ["TestSupport", "ModelTypes", "JSON"]),
    tests(
      "Engine", "Transformer",
      [
        "TestSupport", "ModelTypes", "Kernels", "Formats", "JSON", "Locks", "ModelTools", "Schemas",
      ]),
    tests(
      "Engine", "PromptEncoding",
      [
        "TestSupport", "ClusterFixtures", "Domain", "Formats", "BlobStore",
        "ChatTemplates", "Locks", "Transformer",
      ]),
    tests(
      "Engine", "Inference",
      [
        "BlobStore", "ClusterFixtures", "Domain", "Formats", "Kernels", "Locks", "TestSupport",
        "Transformer",
      ]),
    tests("Engine", "ChatTemplates", ["TestSupport", "Domain"]),
    tests(
      "Engine", "Endpoints",
      ["TestSupport", "Domain", "Formats", "HTTPClient", "Executors", "Locks"]),
    tests(
      "Engine", "ChatServer",
      [
        "ClusterFixtures", "Domain", "ChatTemplates", "Endpoints", "Formats", "Kernels",
        "Inference", "ModelTools", "PromptEncoding", "TestSupport", "Transformer",
      ]),
    tests(
      "Coordinator", "CoordinatorCore",
      ["TestSupport", "Domain", "ChatTemplates", "Distillation", "ExchangePlan", "Tasks"]),
    tests(
      "Coordinator", "Journal",
      [
        "TestSupport", "Domain", "ChatTemplates", "Distillation", "CoordinatorCore", "Simulation",
        "Tasks",
      ]),
    tests(
      "Coordinator", "Store",
      ["TestSupport", "Domain", "BlobStore", "CoordinatorCore", "Locks", "Simulation"]),
    tests(
      "Coordinator", "CoordinatorRuntime",
      [
        "TestSupport", "ClusterFixtures", "Datasets", "Domain", "ChatTemplates", "Distillation",
        "Formats",
        "PromptEncoding", "CoordinatorCore", "Settings", "Store", "WireFormat", "Journal",
        "Transport",
        "BlobStore", "WorkerRuntime", "Locks", "RecipeFiles", "Tasks", logging,
      ]),
    tests(
      "Coordinator", "Dashboard",
      ["TestSupport", "CoordinatorRuntime", "CoordinatorCore", "Domain", "Locks", "Settings"]),
    tests("Worker", "WorkerCore", ["TestSupport", "Domain", "ExchangePlan"]),
    tests(
      "Worker", "WorkerRuntime",
      [
        "TestSupport", "ClusterFixtures", "Domain", "WorkerCore", "ExchangePlan", "WireFormat",
        "Transport", "BlobStore", "Transformer", "Kernels", "Executors", "Measurements", logging,
      ]),
    tests("Shapes", "Shapes", ["TestSupport", "Domain", "ShapesTraining"]),
    tests(
      "Shapes", "ShapesTraining",
      ["TestSupport", "Domain", "Distillation", "Shapes", "Formats", "Kernels", "Transformer"]),
    .testTarget(
      name: "SimulationTests",
      dependencies: [
        "Simulation", "CoordinatorCore", "Distillation", "Domain", "ExchangePlan", "Tasks",
      ],
      swiftSettings: strict + unoptimized),
    .testTarget(
      name: "ComdTests",
      dependencies: [
        "Comd", "Domain", "Formats", "Locks", "RecipeFiles", "Settings", "Shapes", "Tasks",
        "TestSupport",
      ],
      swiftSettings: strict + unoptimized),
    .testTarget(
      name: "CommandLineTests",
      dependencies: [
        "Comd", "CommandLineTool", "ClusterFixtures", "TestSupport", "CoordinatorRuntime", "JSON",
        "Domain",
        "ChatTemplates",
        "BlobStore",
        "WireFormat", "Settings", "Store", "Transport", "Formats", "Kernels", "Transformer",
        "Shapes", "Datasets", "HTTPClient", "RecipeFiles", "Tasks",
        "CoordinatorCore", "CSQLite", "DeveloperTool", "Hub", "Locks", "Main", "ModelTools",
        arguments, logging,
      ], swiftSettings: strict + unoptimized),
    .testTarget(
      name: "TidyTests", dependencies: ["TestSupport"], swiftSettings: strict + unoptimized),
  ]
)

// `make test` compiles the targets of the package in `Fuzz/`, so that a change that breaks one is
// seen. They are linked into nothing, and need `-enable-testing`, which a plain build has not.
if Context.environment["COMPILE_FUZZ_TARGETS"] != nil {
  let modules: KeyValuePairs<String, [Target.Dependency]> = [
    "GGUF": ["Formats"], "Safetensors": ["Formats"], "Tokenizer": ["Formats"],
    "Images": ["Formats"], "Wire": ["WireFormat"], "Journal": ["Journal", "Distillation", "Tasks"],
    "HTTP": ["HTTP", nioCore, nioEmbedded],
    "Chat": ["ChatServer", "Endpoints", "HTTPClient"],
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
