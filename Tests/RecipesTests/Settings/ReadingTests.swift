import ComdChat
import ComdData
import ComdMessages
import ComdSettings
import ComdSharedRules
import Foundation
import TestSupport
import Testing

@Suite("A settings file")
struct ReadingTests {
  @Test("from the manual is read completely")
  func manual() throws {
    let settings = try RunSettings.parse(example, file: "/there/cluster.yaml")
    #expect(settings.run == "demo")
    #expect(settings.coordinator.control.zeroMQ == "tcp://0.0.0.0:7700")
    #expect(settings.coordinator.bulk == Endpoint(host: "0.0.0.0", port: 7701))
    #expect(settings.coordinator.dashboard?.authority == "127.0.0.1:7780")
    #expect(settings.models.teacher.path == "/there/models/llava-13b")
    #expect(settings.models.student.precision == .bf16)
    #expect(settings.models.student.chatTemplate == .vicunaV1)
    #expect(settings.data.captions == "/there/data/blip_captions.json")
    #expect(settings.method.threshold == 0.33)
    #expect(settings.pretrain.learningRate == 2e-3)
    #expect(settings.finetune.learningRate == 2e-5)
    #expect(settings.evaluate.map(\.path) == ["/there/data/scienceqa"])
  }

  @Test("that is minimal has no captions or benchmarks, and the fallback chat templates")
  func defaults() throws {
    let settings = try RunSettings.parse(least, file: "/there/cluster.yaml")
    #expect(settings.data.captions == nil)
    #expect(settings.evaluate.isEmpty)
    #expect(settings.models.teacher.chatTemplate == .vicunaV1)
    #expect(settings.models.student.chatTemplate == .vicunaV1Stop)
  }

  @Test("can set every key")
  func everyKey() throws {
    let settings = try RunSettings.parse(
      least + """
          captions: /abs/c.json
          max_instructions: 64
          max_captions: 256
          instructions_per_image: 7
        run: r-1
        coordinator: { control: "tcp://[::1]:0", bulk: "tcp://h:2", dashboard: none }
        method: { max_teacher_requests: none, iterations: 0, threshold: 1, temperature: 0,
                  judge_attempts: 1,
                  seed: 18446744073709551615, turns: split, answers: references, scores: written,
                  duplicates: rouge-l }
        filters: { repetition: false, truncated: true, confidence: 0.25, command: "./keep.py" }
        max_new_tokens: { answer: 1, judge: 2, instruction: 3 }
        finetune: { batch_size: 2, learning_rate: 1.5e-3, warmup_ratio: 0, num_train_epochs: 3,
                    weight_decay: 0.1, betas: [0.8, 0.98], adam_epsilon: 1e-6, max_grad_norm: 0,
                    trainable: all, virtual_ranks: 4, save_steps: 7, gradient_checkpointing: true,
                    optimizer_replicas: 1, gradient_dtype: bf16 }
        prompts: ../words
        timing: { heartbeat: 250ms, suspect_after: 500ms, gone_after: 1.5s,
                  lease: 2m, first_step: 1h }
        evaluate:
          - { name: seed-bench, path: b, limit: 9 }
          - { name: exact-match, path: c, temperature: 0.25 }
        """, file: "/there/cluster.yaml")
    #expect(settings.data.captions == "/abs/c.json")
    #expect(settings.data.instructionsLimit == 64)
    #expect(settings.data.captionsLimit == 256)
    #expect(settings.reading.instructionsPerImage == 7)
    #expect(settings.run == "r-1")
    #expect(settings.coordinator.control.zeroMQ == "tcp://[::1]:*")
    #expect(settings.coordinator.dashboard == nil)
    var method = Method(iterations: 0, threshold: 1, temperature: 0, judgeAttempts: 1, seed: .max)
    method.requestedScores = .written
    method.duplicates = .rougeL
    #expect(settings.method == method)
    #expect(settings.turns == .split && settings.answers == .references)
    #expect(settings.filters.thresholds.keys.sorted() == ["confidence", "refusal", "truncated"])
    #expect(settings.filters.thresholds["confidence"] == 0.25)
    #expect(settings.filters.command == "./keep.py")
    #expect(settings.maxTokens.answer == 1)
    #expect(settings.maxTokens.judge == 2)
    #expect(settings.maxTokens.instruction == 3)
    var finetune = TrainingArguments(
      batch: 2, learningRate: 1.5e-3, warmupRatio: 0, epochs: 3, weightDecay: 0.1, beta1: 0.8,
      beta2: 0.98, epsilon: 1e-6, maxGradNorm: 0, trained: .all, virtualRanks: 4,
      checkpointEvery: 7, seed: 1)
    finetune.gradientCheckpointing = true
    finetune.optimizerReplicas = 1
    finetune.gradientFormat = .bf16
    #expect(settings.finetune == finetune)
    #expect(settings.prompts == "/words")
    #expect(settings.timing.heartbeatEvery == .milliseconds(250))
    #expect(settings.timing.suspectAfter == .milliseconds(500))
    #expect(settings.timing.goneAfter == .milliseconds(1_500))
    #expect(settings.timing.firstStepPatience == .seconds(3_600))
    #expect(settings.timing.leaseDuration == .seconds(120))
    #expect(settings.evaluate.map(\.name) == [.seedBench, .exactMatch])
    #expect(settings.evaluate.map(\.limit) == [9, nil])
    #expect(settings.evaluate.map(\.temperature) == [0.1, 0.25])
  }

  @Test("has a preset for all differences from the paper")
  func preset() throws {
    func method(_ keys: String) throws -> RunSettings {
      try RunSettings.parse(
        """
        models: { teacher: { path: t }, student: { path: s } }
        data: { instructions: i, images: p }
        method: { \(keys) }
        """, file: "/there/cluster.yaml")
    }
    let paper = try method("preset: paper")
    #expect(paper.method.minNewInstructions == 0)
    let mixed = try method("turns: context, min_new_instructions: 7, preset: paper")
    #expect(
      mixed.method.joinsTurns && mixed.turns == .context && mixed.method.minNewInstructions == 7)
    #expect(try method("preset: standard") == method(""))
  }

  @Test("configures LoRA with r, lora_alpha and target_modules, each with a default")
  func adapters() throws {
    func read(_ lora: String) throws -> LoRAConfig? {
      try RunSettings.parse(least + "finetune: { lora: \(lora) }\n", file: "/c.yaml").finetune
        .adapters
    }
    #expect(try RunSettings.parse(least, file: "/c.yaml").finetune.adapters == nil)
    #expect(try read("{}") == LoRAConfig(rank: 16, alpha: 32))
    #expect(try read("{}")?.targets == Set(AdaptedLayer.allCases))
    #expect(
      try read("{ r: 4, lora_alpha: 0.5, target_modules: [down_proj, q_proj] }")
        == LoRAConfig(rank: 4, alpha: 0.5, targets: [.query, .down]))
  }

  @Test("has paths relative to its folder, not to the working directory")
  func relativePaths() throws {
    let folder = try TemporaryFolder()
    let settings = try RunSettings.load(file: folder.write("cluster.yaml", least))
    #expect(settings.models.teacher.path == folder.path("t"))
    #expect(settings.data.instructions == folder.path("i.json"))
  }
}
