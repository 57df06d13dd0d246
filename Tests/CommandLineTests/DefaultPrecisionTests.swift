import ComdCoordinatorCore
import ComdFormats
import ComdKernels
import ComdMessages
import ComdSettings
import ComdSharedSteps
import ComdStore
import Foundation
import TestSupport
import Testing

@testable import Comd
@testable import ComdCoordinatorRuntime
@testable import ComdTransformer
@testable import CommandLineTool

@Suite("The default precision")
struct DefaultPrecisionTests {
  private let folder: TemporaryFolder
  /// The config of a model of 128 million parameters, without weights.
  private let large: String
  private let small = fixture("Transformer/smolvlm")

  init() throws {
    folder = try TemporaryFolder()
    large = folder.path("large")
    try FileManager.default.createDirectory(atPath: large, withIntermediateDirectories: true)
    let config = try String(contentsOfFile: small + "/config.json", encoding: .utf8)
      .replacing(/"vocab_size": *114/, with: #""vocab_size": 500000"#)
      .replacing(/"hidden_size": *32/, with: #""hidden_size": 128"#)
    _ = try folder.write("large/config.json", config)
  }

  @Test(
    "is the fastest one of the CPU, and a trainable one for a student",
    arguments: [
      (InstructionSet.portable, Precision.f32, Precision.f32), (.avx2, .w8a8, .f32),
      (.avx512vnni, .w8a8, .f32), (.avx512bf16, .w8a8, .bf16), (.avx512amx, .bf16, .bf16),
      (.neon, .f32, .f32), (.neonDotProduct, .w8a8, .f32),
    ])
  func byCPU(instructionSet: InstructionSet, inference: Precision, training: Precision) throws {
    let outline = try ModelOutline(large)
    #expect(outline.defaultPrecision(allows8Bit: true, on: instructionSet) == inference)
    #expect(outline.defaultPrecision(allows8Bit: false, on: instructionSet) == training)
    let hasIntegers = [.avx2, .avx512vnni, .avx512bf16].contains(instructionSet)
    #expect(
      outline.defaultPrecisionForAdapters(on: instructionSet) == (hasIntegers ? .w16a16 : training))
  }

  @Test("is f32 for a small model and for a quantized one")
  func exceptions() throws {
    for outline in [try ModelOutline(small), try ModelOutline(large).quantised(.q80)] {
      #expect(outline.defaultPrecision(allows8Bit: true, on: .avx512bf16) == .f32)
      #expect(outline.defaultPrecisionForAdapters(on: .avx512bf16) == .f32)
    }
  }

  private func settings(teacher: String, student: String? = nil, lora: Bool = true) throws
    -> RunSettings
  {
    let text = """
      run: a
      models:
        teacher: { \(teacher) }
        student: { path: \(student ?? small) }
      data: { instructions: a.json, images: . }
      finetune: { lora: \(lora) }
      """
    return try RunSettings.parse(text, file: folder.path("cluster.yaml"))
      .withModels(of: folder.path("run"), terminal)
  }

  private func startRun() throws {
    let store = try RunStore(folder: folder.path("run"))
    defer { store.close() }
    try store.fixInputs([])
  }

  @Test(
    "trains a student's language model in 16 bits or more, and lets it answer like any other model",
    .enabled(if: (try? Compute())?.canReadQuantized == true, "OpenBLAS computes only in f32"))
  func student() throws {
    let settings = try settings(teacher: "path: large", student: "large")
    #expect(settings.finetune.adapters != nil)
    #expect(settings.models.student.precision == defaultPrecisionForAdapters(ofModel: large))
    let whole = try self.settings(teacher: "path: large", student: "large", lora: false)
    #expect([.f32, .bf16].contains(whole.models.student.precision))
    #expect(settings.answeringPrecision == settings.models.teacher.precision)
  }

  @Test("gives way to a configured one")
  func configured() throws {
    #expect(try settings(teacher: "path: large, precision: f32").models.teacher.precision == .f32)
  }

  @Test(
    "is chosen until a run starts, and then kept",
    .enabled(if: (try? Compute())?.canReadQuantized == true, "OpenBLAS computes only in f32"))
  func pinned() throws {
    #expect(try settings(teacher: "path: \(small)").models.teacher.precision == .f32)
    let chosen = try settings(teacher: "path: large, precision: auto").models.teacher.precision
    #expect(chosen != .f32)
    try startRun()
    // This model stands in for a CPU with another default.
    #expect(try settings(teacher: "path: \(small)").models.teacher.precision == chosen)
  }
}
