import ComdBasics
import ComdFormats
import ComdKernels
import Foundation
import ModelTools
import TestSupport
import Testing

@testable import ComdTransformer

/// The adapters and their logits come from `make_peft.py`.
@Suite("A PEFT adapter")
struct PEFTTests {
  /// These train what a run with LoRA trains.
  static let likeRuns = ["qwen3", "llava-clip"] + Golden.withProcessors
  static let variants = [
    "llama-bias+patterns", "gemma3+embedding", "gemma3+head", "smolvlm+dora", "llava-clip+tower",
  ]

  private let scratch: TemporaryFolder

  init() throws { scratch = try TemporaryFolder() }

  private func base(of name: String) -> String { String(name.prefix { $0 != "+" }) }

  /// A new folder with copies of a model and an adapter.
  private func embedded(_ adapter: String, in base: String) throws -> String {
    let folder = scratch.path(UUID().uuidString)
    try FileManager.default.copyItem(atPath: "\(fixtures)/\(base)", toPath: folder)
    for name in [AdapterConfig.fileName, AdapterConfig.weightsName] {
      try FileManager.default.copyItem(atPath: "\(adapter)/\(name)", toPath: "\(folder)/\(name)")
    }
    return folder
  }

  private func embedded(_ name: String) throws -> String {
    try embedded("\(fixtures)/adapters/\(name)", in: base(of: name))
  }

  private func difference(of model: Model, fromPEFT name: String) throws -> Double {
    let expected = try TensorStore(safetensors: "\(fixtures)/adapters/\(name)/golden.safetensors")
      .floats("logits")
    let logits = try model.logits(of: Golden(base(of: name)).sample, on: Compute()).array
    return Double(relativeDifference(Array(logits.suffix(expected.count)), expected))
  }

  @Test("gives the logits of peft, also after it is saved merged", arguments: likeRuns + variants)
  func loaded(name: String) throws {
    let model = try Model.load(embedded(name))
    #expect(try difference(of: model, fromPEFT: name) < 1e-4)
    #expect(try difference(of: Golden(base(of: name)).model, fromPEFT: name) > 1e-3)
    try model.save(folder: scratch.path("merged"))
    #expect(try difference(of: Model.load(scratch.path("merged")), fromPEFT: name) < 1e-4)
  }

  @Test(
    "generates what its merged model does, in every precision",
    arguments: ["gemma3+embedding", "smolvlm+dora", "qwen3"], [Precision.f32, .int8])
  func served(name: String, precision: Precision) throws {
    let (folder, compute) = (try embedded(name), try Compute())
    try Model.load(folder).save(folder: scratch.path("merged"))
    let request = GenerationInput(ModelInput(tokens: [6, 9, 7]), maxTokens: 8)
    let answers = try [folder, scratch.path("merged")].map { path in
      let model = try Model.load(path, for: .generation(precision, on: compute))
      return try Generator(model: model, compute: compute).run([request])
    }
    #expect(answers[0] == answers[1])
  }

  @Test(
    "is exported with the tensors and the logits of the one that peft saved", arguments: likeRuns)
  func exported(name: String) throws {
    let out = scratch.path("adapter")
    let rank = try Model.load(embedded(name)).save(
      adapter: out, base: ModelFiles("\(fixtures)/\(name)"), name: "owner/base")
    let config = try AdapterConfig.find(in: out)
    #expect(rank == 2 && config?.base == "owner/base")
    let shapes = try [out, "\(fixtures)/adapters/\(name)"].map { folder in
      let store = try TensorStore(safetensors: folder + "/" + AdapterConfig.weightsName)
      return try store.names.map { TensorShape(name: $0, shape: try store.shape(of: $0)) }
    }
    #expect(shapes[0] == shapes[1])
    #expect(try difference(of: Model.load(embedded(out, in: name)), fromPEFT: name) < 1e-4)
  }

  @Test("of several iterations has the sum of their ranks")
  func iterations() throws {
    let model = try Model.load(embedded("qwen3"), adapters: LoRAConfig(rank: 3), seed: 1)
    var random = SeededRandom(seed: 2)
    for index in model.layout.range(of: ParameterLayout.Part.adapters) {
      model.parameters[index] = Float(random.unit() - 0.5) / 10
    }
    let out = scratch.path("adapter")
    #expect(try model.save(adapter: out, base: ModelFiles("\(fixtures)/qwen3"), name: "a/b") == 5)
    let logits = try [model, Model.load(embedded(out, in: "qwen3"))].map {
      try $0.logits(of: Golden("qwen3").sample, on: Compute()).array
    }
    #expect(relativeDifference(logits[0], logits[1]) < 1e-4)
  }

  @Test("is not exported for a model whose other weights have changed")
  func fullyTrained() throws {
    let model = try Golden("qwen3").model
    let norm = try #require(model.tensor("model.norm.weight"))
    norm[0] += 1
    let error = #expect(throws: FormatError.self) {
      try model.save(adapter: scratch.path("out"), base: ModelFiles("\(fixtures)/qwen3"), name: "")
    }
    #expect(error?.subject == "tensor model.norm.weight")
    #expect(!FileManager.default.fileExists(atPath: scratch.path("out")))
  }

  @Test(
    "with an unsupported option is rejected by that option's name",
    arguments: [
      ("peft_type", #""IA3""#), ("lora_bias", "true"), ("layer_replication", "[[0, 1]]"),
      ("init_lora_weights", #""pissa""#), ("trainable_token_indices", "[1]"),
      ("alpha_pattern", #"{".*proj": 2}"#), ("task_type", #""SEQ_CLS""#), ("r", "0"),
      ("use_a_future_variant", "true"),
    ])
  func unsupported(key: String, value: String) throws {
    try scratch.write(AdapterConfig.fileName, #"{"peft_type": "LORA", "\#(key)": \#(value)}"#)
    let error = #expect(throws: FormatError.self) { try AdapterConfig.find(in: scratch.path) }
    #expect(error?.subject == "key \(key)")
  }

  @Test("for another model, of another rank, or without tensors is rejected")
  func mismatched() throws {
    func failure(_ folder: String) -> String {
      #expect(throws: FormatError.self) { try ModelFiles(folder) }?.description ?? ""
    }
    #expect(
      failure(try embedded("\(fixtures)/adapters/smolvlm", in: "qwen3")).contains("no such layer"))
    let folder = try embedded("qwen3")
    try Data(#"{"peft_type": "LORA", "r": 4}"#.utf8).write(
      to: URL(filePath: folder + "/" + AdapterConfig.fileName))
    #expect(failure(folder).contains("wrong shape"))
    try writeSafetensors([], precision: .f32, to: folder + "/" + AdapterConfig.weightsName) {
      _, _, _ in
    }
    #expect(failure(folder).contains("no tensors"))
  }

  @Test("brings its own chat template and processor, and has the rest from its base model")
  func ownFiles() throws {
    try scratch.write(AdapterConfig.fileName, #"{"peft_type": "LORA"}"#)
    for name in ["config.json", "chat_template.json", "preprocessor_config.json"] {
      try scratch.write(name, "{}")
    }
    let config = try #require(try AdapterConfig.find(in: scratch.path))
    let base = "\(fixtures)/smolvlm"
    let inherited = ["config.json", "tokenizer.json", "tokenizer_config.json"].map {
      "\(base)/\($0)"
    }
    let own = [AdapterConfig.fileName, "chat_template.json", "preprocessor_config.json"].map {
      scratch.path($0)
    }
    let found = try config.files(withBase: base)
    #expect(Set(found) == Set(inherited + own))
    #expect(!config.isEmbedded)
  }
}
