import ComdBasics
import ComdFormats
import ComdKernels
import ComdTransformer
import Foundation
import ModelTools
import TestSupport
import Testing

@Suite("A model's files")
struct ModelFolderTests {
  private let scratch: TemporaryFolder
  private var folder: String { scratch.path("model") }

  init() throws { scratch = try TemporaryFolder() }

  private func copy(_ name: String) throws {
    try FileManager.default.copyItem(atPath: "\(fixtures)/\(name)", toPath: folder)
  }

  private func text(_ name: String) throws -> String {
    try String(contentsOfFile: scratch.path(name), encoding: .utf8)
  }

  @Test("that say two things are read in the order of transformers")
  func precedence() throws {
    try copy("smolvlm")
    let expected = try ModelFiles(folder).imageProcessor
    try scratch.write("model/preprocessor_config.json", #"{"image_mean": 0.1}"#)
    try scratch.write("model/model.safetensors.index.json", #"{"weight_map": {"a": "gone"}}"#)
    try scratch.write("model/chat_template.json", #"{"chat_template": "the processor's"}"#)
    let files = try ModelFiles(folder)
    #expect(files.imageProcessor == expected && files.tokenizer?.chatTemplate == "the processor's")
  }

  @Test("keep their sampling settings through fine-tuning, slicing and GGUF")
  func sampling() throws {
    struct Settings: Decodable, Equatable {
      var do_sample: Bool
      var temperature: Double
      var top_k: Int
      var repetition_penalty: Double
    }
    func settings(_ folder: String) throws -> Settings {
      try JSONDecoder().decode(
        Settings.self, from: Data(text(folder + "/generation_config.json").utf8))
    }
    try copy("qwen3")
    try scratch.write(
      "model/generation_config.json",
      #"{"do_sample": true, "temperature": 0.7, "top_k": 20, "repetition_penalty": 1.05}"#)
    try Model.load(folder, adapters: LoRAConfig(), seed: 1).copy().endingGeneration(at: [9])
      .save(folder: scratch.path("student"))
    #expect(try settings("student") == settings("model"))
    let student = try Model.load(scratch.path("student"))
    #expect(student.endTokens.contains(9))
    try student.cut(layers: 1).save(gguf: scratch.path("a.gguf"), mmproj: "", precision: .f32)
    try Model.load(scratch.path("a.gguf")).save(folder: scratch.path("back"))
    #expect(try settings("back") == settings("model"))
  }

  @Test("of a greedy model do not ask for sampling after a conversion to GGUF")
  func greedyInGGUF() throws {
    try copy("qwen3")
    try scratch.write(
      "model/generation_config.json", #"{"temperature": 0.7, "repetition_penalty": 1.05}"#)
    try Model.load(folder).save(gguf: scratch.path("a.gguf"), mmproj: "", precision: .f32)
    try Model.load(scratch.path("a.gguf")).save(folder: scratch.path("back"))
    let saved = try text("back/generation_config.json")
    #expect(saved.contains("repetition_penalty") && !saved.contains(/do_sample|temperature/))
  }

  @Test("without sampling settings are saved with the generation config of 1.0")
  func plainGenerationConfig() throws {
    let shipped = repository.appending(path: "Models/shapes/student").path
    try FileManager.default.copyItem(atPath: shipped, toPath: folder)
    let expected = try text("model/generation_config.json")
    try scratch.write(
      "model/generation_config.json", #"{"_from_model_config": true, "transformers_version": "4"}"#)
    try Model.load(folder).save(folder: scratch.path("student"))
    #expect(try text("student/generation_config.json") == expected)
  }

  @Test(
    "of a quantized or foreign checkpoint are rejected by name, from config.json alone",
    arguments: [
      (#""quantization_config": {"load_in_4bit": true}"#, "bitsandbytes"),
      (#""quantization_config": {"quant_method": "gptq"}"#, "gptq"),
      (#""text_config": {"quantization_config": {"quant_method": "fp8"}}"#, "fp8"),
      (#""quantization": {"bits": 4}, "quantization_config": {"bits": 4}"#, "MLX"),
      (#""mm_vision_tower": "openai/clip""#, "LLaVA's own code"),
    ])
  func quantized(members: String, name: String) throws {
    try scratch.write("model/config.json", #"{"model_type": "llava", \#(members)}"#)
    let error = #expect(throws: FormatError.self) { try ModelOutline(folder) }
    #expect(error?.description.contains(name) == true)
  }

  @Test(
    "cannot make every image take gigabytes or hours",
    arguments: [
      #"{"crop_size": 16384}"#, #"{"size": 16384}"#, #"{"crop_size": 4096}"#,
      #"{"image_processor_type": "Qwen2VLImageProcessor", "min_pixels": 80000000, "max_pixels": 80000000}"#,
      #"{"image_processor_type": "Qwen2VLImageProcessor", "patch_size": 256, "merge_size": 64}"#,
      #"{"image_processor_type": "GotOcr2ImageProcessor", "size": {"height": 1024, "width": 1024}, "max_patches": 64}"#,
      #"{"image_processor_type": "LlavaNextImageProcessor", "size": 1, "crop_size": 1, "image_grid_pinpoints": [[4096, 4096]]}"#,
    ])
  func imageWork(config: String) throws {
    try copy("llava-dinov2")
    try scratch.write("model/preprocessor_config.json", config)
    #expect(throws: FormatError.self) { try ModelFiles(folder) }
    #expect(throws: FormatError.self) { try ModelOutline(folder) }
  }

  @Test("cannot make the tokenizer lengthen a text exponentially")
  func tokenizerWork() throws {
    func tokenizer(stages: Int) throws -> Tokenizer {
      let stage = #"{"type": "Replace", "pattern": {"String": "a"}, "content": "aaaa"}"#
      let json = """
        {"model": {"type": "WordLevel", "vocab": {"u": 0}, "unk_token": "u"}, "normalizer":
          {"type": "Sequence",
           "normalizers": [\(repeatElement(stage, count: stages).joined(separator: ","))]}}
        """
      return try Tokenizer(json: Array(json.utf8), name: "tokenizer.json")
    }
    #expect(try tokenizer(stages: 2).encode("a") == [0])
    #expect(throws: FormatError.self) { try tokenizer(stages: 15) }
  }

  @Test("in GGUF are read back with their mmproj", arguments: Golden.withProcessors)
  func mmproj(name: String) throws {
    let golden = try Golden(name)
    let paths = [scratch.path("model.gguf"), scratch.path("mmproj.gguf")]
    try golden.model.save(gguf: paths[0], mmproj: paths[1], precision: .f32)
    let (files, again) = (try ModelFiles(paths[0]), try Model.load(paths[0]))
    try files.checkWeights()
    #expect(files.paths == paths)
    #expect(try ModelOutline(paths[0]).seesImages)
    #expect(again.imageProcessor == golden.model.imageProcessor)
    #expect(again.tokenizer?.chatTemplate == golden.model.tokenizer?.chatTemplate)
    let logits = try again.logits(of: golden.sample, on: Compute()).array
    #expect(try relativeDifference(logits, golden.store.floats("logits")) < 1e-4)
    // The mmproj file of one model is not used for another.
    try Golden("qwen3").model.save(gguf: scratch.path("text.gguf"), mmproj: "", precision: .f32)
    #expect(try !ModelFiles(scratch.path("text.gguf")).seesImages)
  }

  @Test("are not written if a weight would become infinite in f16")
  func overflow() throws {
    let (model, name) = (try Golden("smolvlm").model, "model.text_model.embed_tokens.weight")
    let embedding = try #require(model.tensor(name))
    embedding[3] = -70_000
    let (gguf, mmproj) = (scratch.path("model.gguf"), scratch.path("mmproj.gguf"))
    let errors = [
      #expect(throws: FormatError.self) {
        try model.save(gguf: gguf, mmproj: mmproj, precision: .f16)
      },
      #expect(throws: FormatError.self) { try model.save(folder: scratch.path, precision: .f16) },
    ]
    #expect(errors.map { $0?.subject } == ["tensor token_embd.weight", "tensor \(name)"])
    #expect(try FileManager.default.contentsOfDirectory(atPath: scratch.path).isEmpty)
    try model.save(gguf: gguf, mmproj: mmproj, precision: .bf16)
  }
}
