import ChatTemplates
import Distillation
import Domain
import Foundation
import Tasks

extension ClusterSettings {
  /// The settings that a run's results depend on, by their key in `cluster.yaml`. A run does not
  /// resume if one of them has changed.
  ///
  /// Keys and values are a stored format: a key may be added, but no value may be written in
  /// another way. Files are named without their folder, so that a run can move to another machine,
  /// and models not at all: they are compared by digest.
  public var pinnedValues: [String: String] {
    var values: [String: String] = [:]
    func pin(_ section: String, _ members: KeyValuePairs<String, (any LosslessStringConvertible)?>)
    {
      for (key, value) in members { values["\(section).\(key)"] = value?.description ?? "none" }
    }
    func name(_ path: String) -> String { URL(filePath: path).lastPathComponent }
    func list(_ texts: [String]) -> String { texts.joined(separator: "\0") }
    for role in ModelRole.allCases {
      pin(
        "models.\(role.rawValue)",
        [
          "chat_template": model(of: role)?.chatTemplate.name,
          "precision": model(of: role)?.precision.rawValue,
        ])
    }
    pin(
      "task",
      [
        "prompt": task?.definition.prompt,
        "choices": task?.definition.choices.map { list($0.names) },
        "schema": task?.definition.schema, "labels": task.map { list($0.labels.map(name)) },
        "max_teacher_requests": task?.maxTeacherRequests, "group_by": task?.groupsByFolder,
        "calibration": task?.calibrates, "resolution": task?.resolution.description,
      ])
    pin(
      "data",
      [
        "instructions": name(data.instructions), "images": name(data.images),
        "captions": data.captions.map(name), "conversations": data.conversations.map(name),
        "max_instructions": data.instructionsLimit, "max_captions": data.captionsLimit,
        "validation_size": data.validationSize, "encoding": reading.encoding.rawValue,
      ])
    pin(
      "method",
      [
        "iterations": method.iterations, "seed": method.seed, "threshold": method.threshold,
        "min_new_instructions": method.minNewInstructions, "max_rouge_l": method.rougeLMax,
        "temperature": method.temperature, "judge_attempts": method.judgeAttempts,
        "max_turns": method.turnsMax, "max_instruction_chars": method.instructionCharactersMax,
        "max_teacher_requests": method.maxTeacherRequests, "selection": method.selection.rawValue,
        "candidates_per_answer": method.candidatesPerAnswer, "check_judge": method.checksJudge,
        "scores": scores.rawValue, "train_on": trainOn.rawValue, "samples": samples.rawValue,
        "images": images.rawValue, "turns": turns.rawValue, "answers": answers.rawValue,
      ])
    pin(
      "max_new_tokens",
      [
        "answer": maxTokens.answer, "judge": maxTokens.judge, "instruction": maxTokens.instruction,
      ])
    for (section, training, minSteps) in [
      ("pretrain", pretrain, minSteps.pretrain), ("finetune", finetune, minSteps.finetune),
    ] {
      pin(
        section,
        [
          "batch_size": training.batch, "learning_rate": training.learningRate,
          "warmup_ratio": training.warmupRatio, "num_train_epochs": training.epochs,
          "min_steps": minSteps, "weight_decay": training.weightDecay, "beta1": training.beta1,
          "beta2": training.beta2, "adam_epsilon": training.epsilon,
          "max_grad_norm": training.maxGradNorm, "trainable": training.trained.rawValue,
          "virtual_ranks": training.virtualRanks, "save_steps": training.checkpointEvery,
          "optimizer_replicas": training.optimizerReplicas,
          "gradient_checkpointing": training.gradientCheckpointing,
          "gradient_dtype": training.gradientFormat.rawValue,
          "lora.r": training.adapters?.rank, "lora.lora_alpha": training.adapters?.alpha,
          "lora.target_modules": training.adapters.map { list($0.orderedTargets.map(\.rawValue)) },
        ])
    }
    pin("pretrain", ["max_images": encoderDistillation?.maxImages])
    // The commands themselves may change, so that a broken one can be fixed.
    pin("engine", ["serve": engine?.serve != nil, "train": engine?.train != nil])
    values["noun_phrases"] =
      if case .spacy(let command) = nounPhrases { command } else { "builtin" }
    values["prompts"] = prompts.map(name) ?? "none"
    values["evaluate"] = list(
      evaluate.map { "\($0.name.rawValue) \($0.limit ?? 0) \($0.temperature) \(name($0.path))" })
    return values
  }
}
