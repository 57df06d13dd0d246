# Config of a distillation run: comd run --config cluster.yaml --dir RUN
# Relative paths start at this file's folder. Commented-out keys are optional. Hyperparameters
# default to the paper's values (section 4.1.3), unless a comment says otherwise.

run: comd                    # a name made of letters, digits, '.', '_' and '-'

# The coordinator's addresses. Port 0 picks a free port; `dashboard: none` disables it.
# control carries jobs and heartbeats, bulk carries files.
coordinator:
  control: tcp://*:7700
  bulk: tcp://*:7701
  dashboard: 127.0.0.1:7780

# path: a Hugging Face folder, a GGUF file, or a Hub model ID (OWNER/NAME@REVISION).
# chat_template: own (the model's own template), or a built-in one:
#   vicuna_v1, vicuna_v1_stop, chatml, llama_2, plain. A model without a template falls back to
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
  teacher: { path: models/teacher, chat_template: own, precision: auto }
  student: { path: models/student, chat_template: own, precision: auto }

data:
  instructions: data/instructions.json   # LLaVA JSON, messages, or prompt and completion
  images: data/images
  captions: data/captions.json           # for pretraining and new instructions
  # conversations: data/conversations.json  # pretrain on these instead of captions
  # max_instructions: 1000              # use a seeded random sample of this size
  # max_captions: 10000
  # The validation set, for the verdict and early stopping. Default: a fifth of the
  # instructions, up to 200; of over 4,000, a twentieth, up to 500; none for fewer than 50.
  # validation_size: 300
  # If the instructions file does not exist, the teacher generates this many for each image.
  # instructions_per_image: 3
  # Abort if more than this fraction of the records, and more than 10, are invalid.
  max_invalid_fraction: 0.01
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
#   max_teacher_requests: 1000
#   agreement: 0.95                     # set by `comd label`: docs/labeling.md
#   target: 0.9                         # the agreement at which the student is good enough
#   group_by: auto                      # what stays on one side of the split; folder, none
#   calibration: true                   # correct the teacher's bias toward some choices
#   resolution: auto                    # of the student: original, pixels, or as in 512:padded
#   teacher_resolution: auto            # of a local teacher: original, or pixels
#   pixel_range: auto                   # of 16-bit images, such as 0-4095: docs/pixels.md
#   alpha: auto                         # blend if it is transparency, or ignore
#   allow_blank_images: false           # start even if most images are blank

method:
  iterations: 4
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
  threshold: 0.33
  # duplicates: rouge-l   # as in the paper; content-words keeps short questions that differ
  temperature: 0.5      # sampling temperature
  # expected (from the judge's logprobs), written (parsed from its reply), preference
  # (pairwise), or agreement (word overlap, no judge): docs/judging.md. If you set this key or
  # name a judge, short answers are judged too, instead of being compared directly.
  # scores: expected
  check_judge: true     # use agreement instead of a judge that is no better than chance
  # judge_attempts: 3   # to get a parsable reply; 1 under a limit
  # context: each user message of a record is asked after the record's earlier turns. split
  # (paper): it is asked alone.
  turns: context
  # teacher: the answers in the instructions file serve only for evaluation. references: the
  # student is trained on them, and the teacher answers the rest.
  answers: teacher
  seed: 1

# Filters between the teacher's answers and the training data; false disables one. The report
# counts what each one skipped.
filters:
  repetition: 0.5   # skip if more than this fraction of an answer repeats itself
  refusal: true   # skip answers such as "I can't help with that"
  truncated: false   # skip answers that reached max_new_tokens.answer
  confidence: false   # skip if the least likely token's probability is below this
  # command: python3 filter.py   # JSON Lines in and out: docs/data.md

# Maximum number of generated tokens, by the kind of output.
max_new_tokens: { answer: 512, judge: 256, instruction: 128 }

# Projector pretraining. The same keys apply to finetune (docs/training.md).
# min_steps: raises num_train_epochs, up to 5, until training has this many steps.
# max_grad_norm: 0 disables gradient clipping.
# trainable: projector, projector-and-language, vision-and-projector, or all.
# virtual_ranks: the number of data-parallel shards of each batch. It is fixed, so that results
#   do not depend on the number of workers. Use at least the largest number of workers.
# optimizer_replicas: copies of each optimizer shard; 2 survives losing a worker; 0 keeps a
#   copy on every worker.
# gradient_checkpointing: saves memory and takes a third longer; results are bit-identical.
# gradient_dtype: bf16 rounds the gradients and halves their traffic, for slow networks.
pretrain:
  batch_size: 16
  learning_rate: 0.002
  warmup_ratio: 0.03
  num_train_epochs: 1
  weight_decay: 0.0
  betas: [0.9, 0.999]
  adam_epsilon: 1e-08
  max_grad_norm: 1.0
  trainable: projector
  virtual_ranks: 16
  save_steps: 50
  optimizer_replicas: 2
  gradient_checkpointing: false
  gradient_dtype: f32

# Fine-tuning in each iteration. With lora, LoRA adapters are trained instead of the language
# model's weights and merged at the end; this requires trainable: projector-and-language.
finetune:
  batch_size: 16
  learning_rate: 2e-05
  warmup_ratio: 0.03
  num_train_epochs: 1
  weight_decay: 0.0
  betas: [0.9, 0.999]
  adam_epsilon: 1e-08
  max_grad_norm: 1.0
  trainable: projector-and-language
  virtual_ranks: 16
  save_steps: 50
  optimizer_replicas: 2
  gradient_checkpointing: false
  gradient_dtype: f32
  # lora: { r: 16, lora_alpha: 32.0,
  #         target_modules: [q_proj, k_proj, v_proj, o_proj, gate_proj, up_proj, down_proj] }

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
verify: 1 %

# Failure detection.
# suspect_after: a worker that is silent for this long gets no new jobs.
# gone_after: after this much silence, its jobs are reassigned. The timeout is extended for a
#   worker that has timed out and come back. If the connection closes, it is 500ms.
# lease: a job is reassigned unless its worker renews the lease within this time.
# first_step: the timeout of the first step of a training run.
timing:
  heartbeat: 500ms
  suspect_after: 1500ms
  gone_after: 2500ms
  lease: 12s
  first_step: 5m

# Benchmarks, evaluated after projector pretraining and after every iteration.
# name: scienceqa, seed-bench, llava, shapes, exact-match, table (a VLMEvalKit .tsv)
evaluate: []
# evaluate:
#   - { name: scienceqa, path: data/scienceqa, limit: 500, temperature: 0.5 }
