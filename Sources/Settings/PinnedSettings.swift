import ComdChatTemplates
import ComdDistillation
import ComdDomain
import Foundation
import ComdTasks

extension RunSettings {
  /// The settings that a run's results depend on, by their key in `cluster.yaml`. A run does not
  /// resume if one of them has changed.
  ///
  /// Keys and values are a stored format: a key may be added, but no value may be written in
  /// another way. Files are named without their folder, so that a run can move to another machine,
  /// and models not at all: they are compared by digest.
  public var pinnedValues: [String: String] {
    var values: [String: String] = [:]
    func pin(_ section: String, _ members: Members) {
      for (key, value) in members { values["\(section).\(key)"] = value?.description ?? "none" }
    }
    func name(_ path: String) -> String { URL(filePath: path).lastPathComponent }
    func list(_ texts: [String]) -> String { texts.joined(separator: "\0") }
    for role in ModelRole.allCases {
      pin(
        "models.\(role.rawValue)",
        [
          ("chat_template", model(of: role)?.chatTemplate.name),
          ("precision", model(of: role)?.precision.rawValue),
        ])
    }
    let descriptions = task?.descriptions.sorted(by: <).map { "\($0)=\($1)" } ?? []
    pin(
      "task",
      [
        ("prompt", task?.definition.prompt),
        ("choices", task?.definition.choices.map { list($0.names) }),
        ("schema", task?.definition.schema), ("labels", task.map { list($0.labels.map(name)) }),
        ("descriptions", descriptions.isEmpty ? nil : list(descriptions)),
        ("group_by", task?.grouping.rawValue),
        ("calibration", task?.calibrates), ("resolution", task?.resolution.description),
        ("teacher_resolution", task?.teacherResolution.description),
      ])
    pin("data", dataMembers(writingPaths: name))
    // The limit may change when a run resumes, and the default of the attempts depends on it.
    let adjustable = ["max_teacher_requests", "judge_attempts"]
    pin("method", methodMembers + competitiveMembers.filter { !adjustable.contains($0.key) })
    pin("max_new_tokens", maxTokens.members)
    func pinTraining(_ section: String, _ training: TrainingArguments, minSteps: Int?) {
      pin(section, training.members + [("min_steps", minSteps)])
      pin(
        section + ".lora",
        [
          ("r", training.adapters?.rank), ("lora_alpha", training.adapters?.alpha),
          ("target_modules", training.adapters.map { list($0.orderedTargets.map(\.rawValue)) }),
        ])
    }
    pinTraining("pretrain", pretrain, minSteps: minSteps.pretrain)
    pinTraining("finetune", finetune, minSteps: minSteps.finetune)
    pin(
      "finetune",
      [
        ("projector_learning_rate", finetune.projectorLearningRate),
        ("early_stopping", finetune.stopsEarly), ("save_bf16", finetune.savesBF16),
      ])
    let encoders = classifier?.encoders.map { name($0.description) }
    pin("models.student", [("encoder", encoders.map(list))])
    // The commands themselves may change, so that a broken one can be fixed.
    pin("engine", [("serve", engine?.serve != nil), ("train", engine?.train != nil)])
    values["prompts"] = prompts.map(name) ?? "none"
    values["evaluate"] = list(
      evaluate.map { "\($0.name.rawValue) \($0.limit ?? 0) \($0.temperature) \(name($0.path))" })
    return values
  }
}

/// The keys of a section of `cluster.yaml`, with their values; nil if a key is not set.
///
/// The lists below are pinned, and also written into config files.
typealias Members = [(key: String, value: (any CustomStringConvertible)?)]

extension RunSettings {
  func dataMembers(writingPaths path: (String) -> String) -> Members {
    [
      ("instructions", task == nil ? path(data.instructions) : nil), ("images", path(data.images)),
      ("captions", data.captions.map(path)), ("conversations", data.conversations.map(path)),
      ("max_instructions", data.instructionsLimit), ("max_captions", data.captionsLimit),
      ("validation_size", data.validationSize), ("encoding", reading.encoding.rawValue),
    ]
  }

  /// The keys of `method` that both recipes have.
  var methodMembers: Members {
    [
      ("iterations", method.iterations), ("selection", method.selection.rawValue),
      ("candidates_per_answer", method.candidatesPerAnswer), ("seed", method.seed),
    ]
  }

  /// The keys of `method` that a task does not have.
  var competitiveMembers: Members {
    [
      ("max_teacher_requests", method.maxTeacherRequests), ("threshold", method.threshold),
      ("min_new_instructions", method.minNewInstructions), ("temperature", method.temperature),
      ("scores", method.requestedScores?.rawValue), ("judge_attempts", method.judgeAttempts),
      ("turns", turns.rawValue), ("answers", answers.rawValue), ("check_judge", method.checksJudge),
      ("preset", method.preset.rawValue), ("duplicates", method.duplicates.rawValue),
    ]
  }
}

extension TokenLimits {
  var members: Members { [("answer", answer), ("judge", judge), ("instruction", instruction)] }
}

extension TrainingArguments {
  var members: Members {
    [
      ("batch_size", batch), ("learning_rate", learningRate), ("warmup_ratio", warmupRatio),
      ("num_train_epochs", epochs), ("weight_decay", weightDecay), ("betas", [beta1, beta2]),
      ("adam_epsilon", epsilon), ("max_grad_norm", maxGradNorm), ("trainable", trained.written),
      ("virtual_ranks", virtualRanks), ("save_steps", checkpointEvery),
      ("optimizer_replicas", optimizerReplicas), ("gradient_checkpointing", gradientCheckpointing),
      ("gradient_dtype", gradientFormat.rawValue),
    ]
  }
}
