import ComdMessages
import Foundation
import Testing

@testable import ComdSettings

@Suite("The settings of a run with the PyTorch engine")
struct DeviceSettingsTests {
  private func resolve(
    _ keys: String = "", student: String = "", gpus: Int? = 1,
    keeping kept: ChosenDefaults = ChosenDefaults()
  ) throws
    -> RunSettings
  {
    var environment = RunEnvironment(folder: "/runs/a")
    environment.parameterCount = { _ in nil }
    environment.deviceCount = gpus
    let yaml = """
      device: cuda
      models: { teacher: t, student: { path: s, \(student) } }
      data: { images: i }
      \(keys)
      """
    return try GivenSettings(yaml: yaml, file: "/a")
      .resolve(inputs: .unchecked, environment: environment, keeping: kept).settings
  }

  @Test(
    "have LoRA for any student, and a virtual rank with at least two samples for each GPU",
    arguments: [(1, 1), (8, 8), (nil, 4)] as [(Int?, Int)])
  func defaults(gpus: Int?, ranks: Int) throws {
    let settings = try resolve(gpus: gpus)
    #expect(settings.finetune.adapters != nil)
    #expect(settings.finetune.virtualRanks == ranks && settings.pretrain.virtualRanks == ranks)
    #expect(settings.finetune.batch == 2 * ranks)
  }

  @Test(
    "freeze the projector, unless something asks for training it",
    arguments: [
      ("", true), ("finetune: { freeze_projector: false }", false),
      ("finetune: { projector_learning_rate: 1e-4 }", false),
    ])
  func projector(keys: String, isFrozen: Bool) throws {
    let finetune = try resolve(keys).finetune
    #expect(finetune.freezesProjector == isFrozen)
    #expect(finetune.projectorLearningRate == (isFrozen ? nil : 1e-4))
  }

  @Test("keep training the projector in a run of 4.0")
  func keptProjector() throws {
    var kept = ChosenDefaults()
    kept.keepUnset("finetune.freeze_projector")
    #expect(try !resolve(keeping: kept).finetune.freezesProjector)
  }

  @Test(
    "refuse what the engine would have to ignore",
    arguments: [
      ("finetune: { lora: false }", "", "finetune.lora"),
      ("engine: { serve: 'serve {port}' }", "", "device"),
      ("", "precision: w8a8", "models.student.precision"),
      ("", "chat_template: chatml", "models.student.chat_template"),
      ("", "resolution: 4096", "models.student.resolution"),
      ("", "resolution: '512:padded'", "models.student.resolution"),
    ])
  func refusals(keys: String, student: String, refused: String) {
    let error = #expect(throws: SettingsError.self) { try resolve(keys, student: student) }
    #expect(error?.problems.allSatisfy { $0.key == refused } == true)
    #expect(error?.description.contains("the PyTorch engine") == true)
  }

  @Test("take one spelling of each device")
  func names() {
    for name in ["cpu", "torch-cpu", "cuda", "cuda:0", "cuda:12"] {
      #expect(Device(name)?.description == name)
    }
    for name in ["", "gpu", "cuda:", "cuda:-1", "cuda:01", "cuda:+1", "cuda:999", "xxxx:1"] {
      #expect(Device(name) == nil)
    }
  }
}
