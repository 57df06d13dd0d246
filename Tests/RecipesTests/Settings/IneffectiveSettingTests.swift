import Testing

@testable import ComdSettings

@Suite("A setting that can have no effect")
struct IneffectiveSettingTests {
  private static let task = "task.prompt=What"
  private static let classifier = task + " task.choices=a,b"
  private static let trainer = "engine.train={model}{data}{out}"
  private static let server = "engine.serve={port}"

  /// - Parameter assignments: those of `--set`, with spaces between them.
  private func resolve(_ assignments: String) throws -> ResolvedSettings {
    var given = try GivenSettings(yaml: "models: { teacher: t }\ndata: { images: i }", file: "/a")
    for parts in assignments.split(separator: " ").map({ $0.split(separator: "=") }) {
      given.set(String(parts[0]), to: String(parts[1]))
    }
    return try given.resolve(inputs: .unchecked)
  }

  private func unknownKey(_ assignments: String) -> (nearest: String?, allowed: [String])? {
    let error = #expect(throws: SettingsError.self) { try resolve(assignments) }
    guard case .unknownKey(let nearest, let allowed) = error?.problems.first?.kind else {
      return nil
    }
    return (nearest, allowed)
  }

  @Test(
    "is reported, but not in a run in which it can have one",
    arguments: [
      ("pretrain.learning_rate=1e-4", "", "data.captions=c"),
      ("pretrain.batch_size=2", classifier, task + " data.conversations=c"),
      ("data.max_captions=9", "data.conversations=c", "data.captions=c"),
      ("data.encoding=latin-1", task, task + " task.labels=l"),
      ("task.calibration=false", task, classifier),
      ("method.answers=references", "", "data.instructions=i"),
      ("method.selection=margin", classifier, classifier + " method.iterations=2"),
      ("method.candidates_per_answer=2", "", "method.iterations=2"),
      ("method.threshold=0.5", "", "method.scores=written"),
      ("method.judge_attempts=2", "", "method.max_teacher_requests=none"),
      ("method.check_judge=false", "method.scores=agreement", ""),
      ("models.judge.path=j", "method.scores=agreement", ""),
      ("models.augmentor.path=a", "method.max_teacher_requests=none", ""),
      ("max_new_tokens.judge=9", task, ""), ("max_new_tokens.instruction=9", classifier, ""),
      ("filters.refusal=false", task, ""), ("filters.truncated=false", trainer, ""),
      ("finetune.learning_rate=1e-4", "method.iterations=0", trainer),
      ("finetune.weight_decay=0.1", trainer, ""), ("finetune.lora=true", trainer, ""),
      ("models.teacher.precision=bf16", server, ""),
      ("models.student.resolution=64", server + " " + trainer, server),
      ("device=cuda", classifier + " models.teacher=http://h/v1", classifier),
      ("verify=5%", "device=cuda", ""), ("timing.first_step=9s", classifier, task),
    ])
  func reported(assignment: String, without: String, with: String) throws {
    let key = String(assignment.prefix { $0 != "=" })
    #expect(try resolve(without + " " + assignment).ineffective.map(\.key) == [key])
    #expect(try resolve(with + " " + assignment).ineffective.isEmpty)
    #expect(try resolve(without).ineffective.isEmpty)

    // Its value decides whether it has an effect.
    if key == "method.selection" { return }
    let name = String(try #require(key.split(separator: ".").last))
    #expect(unknownKey("\(without) \(key)x=1")?.allowed.contains(name) == false)
  }

  @Test("shares a warning with those that have the same reason")
  func warnings() throws {
    let resolved = try resolve("pretrain.min_steps=2 pretrain.batch_size=2 method.selection=margin")
    #expect(
      resolved.ineffective.warnings == [
        "--selection has no effect: it is only for a run with --iterations of 2 or more",
        "pretrain.batch_size, pretrain.min_steps have no effect: they are only for projector "
          + "pretraining, which needs --captions or data.conversations",
      ])
  }

  @Test(
    "is not suggested for an unknown key",
    arguments: [
      ("learning_rate=1", "finetune.learning_rate"),
      ("data.captions=c learning_rate=1", "finetune.learning_rate"),
      ("data.captions=c method.iterations=0 learning_rate=1", "pretrain.learning_rate"),
      (classifier + " learning_rate=1", nil), (classifier + " finetune.lerning_rate=1", nil),
      (task + " temperature=1", nil), ("temperature=1", "method.temperature"),
      ("api_key=env:K", nil), ("group_by=none", nil), ("prompt=What", "task.prompt"),
      ("task.promt=What", "prompt"), ("lora_alpha=1", "finetune.lora.lora_alpha"),
    ] as [(String, String?)])
  func suggestions(assignments: String, expected: String?) throws {
    #expect(try #require(unknownKey(assignments)).nearest == expected)
  }

  @Test("keeps its pinned value, so that a run which was given it resumes")
  func pinned() throws {
    let values = try resolve("pretrain.batch_size=2").settings.pinnedValues
    #expect(values["pretrain.batch_size"] == "2")
  }
}
