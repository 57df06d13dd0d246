import ComdChatTemplates
import ComdDistillation
import ComdDomain
import Foundation

extension RunSettings {
  /// A commented settings file with every key, at its default where it has one.
  ///
  /// - Parameter run: the name of the run.
  public static func template(run: String = "comd") -> String {
    var settings = RunSettings(
      run: run,
      models: ModelsSettings(
        teacher: .teacher(path: "models/teacher"),
        student: .student(path: "models/student")),
      data: DataSettings(instructions: "data/instructions.json", images: "data/images"))
    settings.data.captions = "data/captions.json"
    return settings.commented
  }

  /// These settings as the text of a settings file. Paths are written unchanged.
  private var commented: String {
    """
    # Config of a distillation run: comd run --config cluster.yaml --dir RUN
    # Relative paths start at this file's folder. Commented-out keys are optional. Hyperparameters
    # default to the paper's values (section 4.1.3), unless a comment says otherwise.

    run: \(run)                    # a name made of letters, digits, '.', '_' and '-'

    # The coordinator's addresses. Port 0 picks a free port; `dashboard: none` disables it.
    # control carries jobs and heartbeats, bulk carries files.
    coordinator:
      control: \(coordinator.control.zeroMQ)
      bulk: \(coordinator.bulk.zeroMQ)
      dashboard: \(coordinator.dashboard?.authority ?? "none")

    # path: a Hugging Face folder, a GGUF file, or a Hub model ID (OWNER/NAME@REVISION).
    # chat_template: own (the model's own template), or a built-in one:
    #   \(ChatTemplate.names.joined(separator: ", ")). A model without a template falls back to
    #   chatml if it has those special tokens, otherwise to vicuna_v1 (student: vicuna_v1_stop).
    # precision: auto (the fastest of about equal accuracy on the coordinator's CPU; a run keeps
    #   its first choice), f32, bf16, or, except for the student, w8a8 or int8: docs/generation.md.
    # resolution: the longer side of the images in pixels, original (the default), or auto (1,024
    #   for the teacher, and chosen by measurement for the student).
    #
    # The teacher also acts as the judge and as the augmentor (which generates new instructions),
    # unless you set those. All three can be OpenAI-compatible endpoints (docs/endpoints.md):
    #   teacher: { endpoint: "http://gpu-box:8000/v1", model: NAME, api_key: env:TEACHER_KEY }
    #   judge: { path: models/judge, chat_template: chatml }
    models:
    \(lines(of: models.teacher, key: "teacher"))
    \(lines(of: models.student, key: "student"))

    data:
      instructions: \(data.instructions)   # LLaVA JSON, messages, or prompt and completion
      images: \(data.images)
      captions: \(data.captions ?? "none")           # for pretraining and new instructions
      # conversations: data/conversations.json  # pretrain on these instead of captions
      # max_instructions: 1000              # use a seeded random sample of this size
      # max_captions: 10000
      # The validation set, for the verdict and early stopping. Default: a fifth of the
      # instructions, up to 200; of over 4,000, a twentieth, up to 500; none for fewer than 50.
      # validation_size: 300
      # If the instructions file does not exist, the teacher generates this many for each image.
      # instructions_per_image: 3
      # Abort if more than this fraction of the records, and more than 10, are invalid.
      max_invalid_fraction: \(reading.badRecords)
      # encoding: windows-1252              # for files that are neither UTF-8 nor UTF-16
      # image_roots: [/data/images]         # folders in which absolute image paths are allowed

    # One prompt for every image, instead of instructions (docs/tasks.md). It has its own defaults:
    # keep only models.teacher and data.images of this file. For classes, the student is then a
    # classifier, `student: { encoder: auto }`: docs/classifier.md.
    # task:
    #   prompt: Which material is this?
    #   choices: [glass, paper, metal]      # or schema: fields.json, or neither for free text
    #   descriptions: {metal: a tin can}    # for a classifier, where a class name says little
    #   labels: labels.csv                  # human labels for some of the images
    #   max_teacher_requests: \(TaskSettings.defaultMaxTeacherRequests)
    #   target: 0.9                         # the agreement at which the student is good enough
    #   group_by: auto                      # what stays on one side of the split; folder, none
    #   calibration: true                   # correct the teacher's bias toward some choices
    #   resolution: auto                    # of the student: original, pixels, or as in 512:padded
    #   teacher_resolution: auto            # of a local teacher: original, or pixels
    #   pixel_range: auto                   # of 16-bit images, such as 0-4095: docs/pixels.md
    #   alpha: auto                         # blend if it is transparency, or ignore
    #   allow_blank_images: false           # start even if most images are blank

    method:
      iterations: \(method.iterations)
      # paper follows the paper's method (docs/paper.md); small-teacher has prompts for a teacher of
      # under 1B. Keys that are set below override the preset.
      # preset: paper
      # The augmentor writes new instructions mostly from those that the student fails at. This
      # selects the paper's rule instead: judge all instructions, and augment the difficult ones, as
      # many easy ones, and at least this many in total.
      # min_new_instructions: 6000
      # A limit on the requests of the whole run. If there are more instructions, each iteration
      # selects some: at random, or those on which the student is least sure. See docs/selection.md.
      # max_teacher_requests: 5000          # to teacher, judge and augmentor together
      # selection: margin                   # default: random
      # candidates_per_answer: 8            # that the student scores for each one that is selected
      # An instruction is difficult if (|teacher score - student score| + 1) / higher score reaches
      # this threshold (eq. 6).
      threshold: \(method.threshold)
      # duplicates: rouge-l   # as in the paper; content-words keeps short questions that differ
      temperature: \(method.temperature)      # sampling temperature
      # expected (from the judge's logprobs), written (parsed from its reply), preference
      # (pairwise), or agreement (word overlap, no judge): docs/judging.md. If you set this key or
      # name a judge, short answers are judged too, instead of being compared directly.
      # scores: \(method.scores)
      check_judge: true     # use agreement instead of a judge that is no better than chance
      # judge_attempts: \(method.judgeAttempts)   # to get a parsable reply; 1 under a limit
      # context: each user message of a record is asked after the record's earlier turns. split
      # (paper): it is asked alone.
      turns: \(turns)
      # teacher: the answers in the instructions file serve only for evaluation. references: the
      # student is trained on them, and the teacher answers the rest.
      answers: \(answers)
      seed: \(method.seed)

    # Filters between the teacher's answers and the training data; false disables one. The report
    # counts what each one skipped.
    filters:
    \(filters.lines(commented: true).joined(separator: "\n"))
      # command: python3 filter.py   # JSON Lines in and out: docs/data.md

    # Maximum number of generated tokens, by the kind of output.
    max_new_tokens: \(mapping(maxTokens.members))

    # Projector pretraining. The same keys apply to finetune (docs/training.md).
    # min_steps: raises num_train_epochs, up to \(TrainingArguments.extendedEpochsMax), until \
    training has this many steps.
    # max_grad_norm: 0 disables gradient clipping.
    # trainable: projector, projector-and-language, vision-and-projector, or all.
    # virtual_ranks: the number of data-parallel shards of each batch. It is fixed, so that results
    #   do not depend on the number of workers. Use at least the largest number of workers.
    # optimizer_replicas: copies of each optimizer shard; 2 survives losing a worker; 0 keeps a
    #   copy on every worker.
    # gradient_checkpointing: saves memory and takes a third longer; results are bit-identical.
    # gradient_dtype: bf16 rounds the gradients and halves their traffic, for slow networks.
    pretrain:
    \(block(pretrain.members))

    # Fine-tuning in each iteration. With lora, LoRA adapters are trained instead of the language
    # model's weights and merged at the end; this requires trainable: projector-and-language.
    finetune:
    \(block(finetune.members))
    \(commentedLoRA)

    # A folder of files that override the built-in prompts: judge.txt, preference.txt,
    # augmentor.txt, augmentor_list.txt, bootstrap.txt, system.txt, captions.txt, tasks.txt. In the
    # first five, {image} marks the image's position. Put static text first: it is served from the
    # prefix cache.
    # prompts: prompts

    # External commands that workers run for inference or fine-tuning, instead of the built-in
    # engine: docs/endpoints.md.
    # engine:
    #   serve: "vllm serve {model} --port {port}"
    #   train: "torchrun train.py --model {model} --data {data} --out {out}"

    # The most that the endpoints may cost in total, computed from each model's `price`.
    # budget: 20

    # The fraction of answers and training steps that a second worker recomputes, to detect silent
    # data corruption. A faulty worker is reported and excluded. 0 disables the check.
    verify: \(String(format: "%g", verify * 100)) %

    # Failure detection.
    # suspect_after: a worker that is silent for this long gets no new jobs.
    # gone_after: after this much silence, its jobs are reassigned. The timeout is extended for a
    #   worker that has timed out and come back. If the connection closes, it is 500ms.
    # lease: a job is reassigned unless its worker renews the lease within this time.
    # first_step: the timeout of the first step of a training run.
    timing:
    \(block(timing.members))

    # Benchmarks, evaluated after projector pretraining and after every iteration.
    # name: \(EvaluationFormat.allCases.map(\.rawValue).joined(separator: ", ")) (a VLMEvalKit .tsv)
    evaluate: []
    # evaluate:
    #   - { name: scienceqa, path: data/scienceqa, limit: 500, temperature: 0.5 }

    """
  }

  private func lines(of model: ModelSettings, key: String) -> String {
    "  \(key): { path: \(model.path), chat_template: \(model.chatTemplateName),"
      + " precision: \(model.precisionName) }"
  }

  private var commentedLoRA: String {
    let lora = LoRAConfig()
    return """
        # lora: { r: \(lora.rank), lora_alpha: \(lora.alpha),
        #         target_modules: [\(lora.orderedTargets.map(\.rawValue).joined(separator: ", "))] }
      """
  }
}
