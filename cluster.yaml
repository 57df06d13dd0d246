# Settings of a run of competitive distillation: comd run --config cluster.yaml --dir RUN
# Relative paths start at this file's folder. A line that begins with '#' shows a key that is
# not set. Where the paper names a value (section 4.1.3), it is the default.

run: comd                    # letters, digits, '.', '_', '-'

# Where the coordinator listens. Port 0 takes any free one. dashboard: none leaves it out.
# journal: what the record of all decisions may take on the disk (comd simulate --replay), or
# none.
coordinator:
  control: tcp://*:7700
  bulk: tcp://*:7701
  dashboard: 127.0.0.1:7780
  journal: 4GiB

# A model is a Hugging Face folder, a GGUF file, or a name at the hub (OWNER/NAME@REVISION).
# The teacher is also judge and augmentor. conversation: the form of a dialogue; own, which is
# the model's chat template, or one of vicuna_v1, vicuna_v1_stop, chatml, llama_2, plain.
# Without a chat template, own is chatml if the model has its tokens, or else vicuna_v1 (for
# the student vicuna_v1_stop, the paper's form).
# precision: f32, bf16 (weights, keys and values in half the memory; with AMX several times as
# quick) or, for the teacher, int8 (quicker where long answers are written;
# `comd-dev parity precision` says what it costs).
#
# A server with OpenAI's chat protocol can answer for a model, and judge and augmentor can be
# models of their own: docs/endpoints.md.
#   teacher: { endpoint: "http://gpu-box:8000/v1", model: NAME, key: env:TEACHER_KEY }
#   judge: { path: models/judge, conversation: chatml }
models:
  teacher: { path: models/teacher, conversation: own, precision: f32 }
  student: { path: models/student, conversation: own, precision: f32 }

data:
  instructions: data/instructions.json   # LLaVA's JSON; answers in it are dropped
  images: data/images
  captions: data/captions.json           # pictures and captions; without it no stage 1
  # conversations: data/dialogues.json  # in place of captions: stage 1 learns these
  # instructions_limit: 1000            # at most so many, a seeded sample
  # captions_limit: 10000
  # held_out: 300                       # questions that measure each round; 0: none
  # questions_each: 3                   # about each picture, written by the teacher
  bad_records: 0.01          # the share that may be unusable; 10 always may be
  # encoding: windows-1252              # of files that are neither UTF-8 nor UTF-16
  # picture_roots: [/data/pictures]     # where pictures with a whole path may also lie

method:
  iterations: 4
  # preset: paper                       # all as in the paper: docs/results.md
  # new_questions: 6000                 # in each round, at least; else as many as at first
  threshold: 0.33       # difficult iff S >= threshold (eq. 6)
  rouge_l_max: 0.7      # a new instruction is admitted below this only
  temperature: 0.5      # of teacher, judge and augmentor
  scores: expected      # or preference, written, agreement: docs/judging.md
  judge_attempts: 3     # attempts at written scores that can be read
  taught: all           # in each round; or new, as in the paper
  samples: questions    # learnt as they are asked; or dialogues, as in the paper
  pictures: fresh       # of stage 1, for new questions; or same, as in the paper
  seed: 1
  turns_max: 8          # of a conversation made of one picture's answers
  instruction_characters_max: 500

# The most tokens that a model may say.
tokens_max: { answer: 512, judge: 256, instruction: 128 }

# Stage 1. trainable: projector, projector-and-language, or all. clip_norm: 0 leaves gradients.
# optimizer: adamw, or lion, which keeps half as much; docs/training.md says what it needs.
# virtual_ranks: the batch is split over so many, whoever computes them; at least the most
# workers that you will use. checkpoint_every: steps.
# gradient_checkpointing: true takes less memory and a third more time; the same bits.
# optimizer_replicas: workers that keep the moments of each part of the student: 2, so that any
# one may be lost; 0: all. gradient_dtype: bf16 halves what workers send each other, for slow
# networks, and rounds it.
pretrain:
  batch: 16
  learning_rate: 0.002
  warmup_ratio: 0.03
  epochs: 1
  optimizer: adamw
  weight_decay: 0.0
  betas: [0.9, 0.999]
  epsilon: 1e-08
  clip_norm: 1.0
  trainable: projector
  virtual_ranks: 16
  checkpoint_every: 50
  optimizer_replicas: 2
  gradient_checkpointing: false
  gradient_dtype: f32

# The tuning of every iteration. With lora, low-rank adapters are trained in place of the
# language model's weights, and merged into them at the end: trainable is then
# projector-and-language, the default.
tune:
  batch: 16
  learning_rate: 2e-05
  warmup_ratio: 0.03
  epochs: 1
  optimizer: adamw
  weight_decay: 0.0
  betas: [0.9, 0.999]
  epsilon: 1e-08
  clip_norm: 1.0
  trainable: projector-and-language
  virtual_ranks: 16
  checkpoint_every: 50
  optimizer_replicas: 2
  gradient_checkpointing: false
  gradient_dtype: f32
  # lora: { rank: 16, alpha: 32.0,
  #         targets: [q_proj, k_proj, v_proj, o_proj, gate_proj, up_proj, down_proj] }

noun_phrases: builtin             # or a spaCy process:
# noun_phrases: { spacy: "python3 noun_phrases.py" }
# A folder whose files take the place of the built-in prompts: judge.txt, preference.txt,
# augmentor.txt, system.txt, captions.txt, tasks.txt. In the first three, {picture} says where
# the picture stands; a fixed text before it and the question is read once, not for each job.
# prompts: prompts

# Commands of the workers' machines that answer or tune in place of comd's own engine:
# docs/endpoints.md.
# engine:
#   serve: "vllm serve {model} --port {port}"
#   train: "torchrun train.py --model {model} --data {data} --out {out}"

# The run stops when the tokens of all servers have cost this much, by their models' prices.
# budget: 20

# The share of all answers and training steps that a second worker computes again. They have to
# be equal, so a machine that computes wrongly is found, named and left out. 0 checks none.
verify: 1 %

# How patient the cluster is. suspect_after: silence after which a worker gets no new work;
# gone_after: silence after which its work goes to others (longer for a worker that came back
# from more; half a second when its connection ends); lease: how long a job stays with a worker
# that does not say it holds it; first_step: how long a training's first step may take.
timing:
  heartbeat: 500ms
  suspect_after: 1500ms
  gone_after: 2500ms
  lease: 12s
  first_step: 5m

# Questions asked after stage 1 and after every iteration.
# name: scienceqa, seed-bench, llava, shapes, exact-match, table
evaluate: []
# evaluate:
#   - { name: scienceqa, path: data/scienceqa, limit: 500, temperature: 0.5 }
