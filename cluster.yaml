# Config of a distillation run: comd run --config cluster.yaml --dir RUN
# Relative paths start at this file's folder. A key that is commented out has its default,
# which is the same as without a config file. Flags and --set KEY=VALUE override any key.
# The judge and the augmentor have the same keys as the teacher.

# The run's name in the status and in reports. Default: the name of the run's folder.
# run:

models:
  # The teacher: a model folder, Hub model ID or OpenAI-compatible URL. With `human`, you choose
  # the classes yourself, in the browser.
  teacher:
    # A Hugging Face folder, or a Hub model ID (OWNER/NAME@REVISION). A GGUF file sees images only
    # if `comd model convert` has written it.
    path: models/teacher
    # The model's own template, or a built-in one. A model without a template falls back to chatml
    # if it has those special tokens, and otherwise to vicuna_v1 (a student to vicuna_v1_stop).
    # chat_template: own
    # With auto, it is the fastest precision of about equal accuracy on the coordinator's CPU. A
    # run keeps its first choice. See docs/models.md. One of: auto, f32, bf16, int8, w8a8, w16a16.
    # precision: auto
    # Downscale this model's images to at most this many pixels on the longer side, or keep the
    # `original` size. With auto, that is 512 if the answers are classes, and otherwise 1024.
    # Default: auto; original for a local model with the preset paper.
    # resolution:
    # The URL of an OpenAI-compatible endpoint, instead of a path. See docs/endpoints.md.
    # endpoint:
    # The endpoint's API key, as env:NAME or file:PATH.
    # api_key:
    # The model's name at the endpoint. Default: the endpoint's only model.
    # model:
    # The endpoint's prices for a million input and output tokens.
    # price:
    # Extra fields for each request, such as '{"service_tier": "flex"}'; null removes one.
    # extra_body: {}
    # The maximum number of concurrent requests.
    # max_concurrency: 512
  # The student: a model folder or Hub model ID. A vision encoder, which may be written
  # MODEL:PIXELS:LAYERS, becomes a classifier. The default is `auto`: if the answers are
  # classes, comd compares several classifiers; otherwise it takes
  # HuggingFaceTB/SmolVLM-256M-Instruct.
  # student:
    # Makes the student a classifier, for which comd compares these vision encoders. See
    # docs/tasks.md. Default: auto, if no student is named and the answers are classes.
    # encoder:
    # A Hugging Face folder, or a Hub model ID (OWNER/NAME@REVISION). A GGUF file sees images only
    # if `comd model convert` has written it.
    # path: "HuggingFaceTB/SmolVLM-256M-Instruct"
    # The model's own template, or a built-in one. A model without a template falls back to chatml
    # if it has those special tokens, and otherwise to vicuna_v1 (a student to vicuna_v1_stop).
    # chat_template: own
    # With auto, it is the fastest precision of about equal accuracy on the coordinator's CPU. A
    # run keeps its first choice. See docs/training.md. One of: auto, f32, bf16, w8a8, w16a16.
    # precision: auto
    # The longer side of the student's images, or `original`. With auto, comd measures which
    # resolution the student needs. With task.prompt, 512:padded pads the images instead of
    # stretching them, and 1024:trimmed crops their blank margins. Default: auto; original with
    # the preset paper.
    # resolution: auto
  # The model that scores answers, if it is not the teacher.
  # judge:
  # The model that writes new instructions, if it is not the teacher.
  # augmentor:

data:
  # The folder of images. Its subfolders are included.
  images: data/images
  # Example questions, as a text file with one on each line, as CSV or JSON Lines with the
  # fields `image` and `question`, or in another format of docs/data.md, such as LLaVA's.
  # Default: questions.json in the run's folder.
  # instructions:
  # How many questions the teacher writes per image, if there is no file of instructions.
  # Default: 3 without data.instructions.
  # instructions_per_image:
  # Captioned images, for projector pretraining and for new instructions.
  # captions:
  # Conversations in LLaVA's format, for projector pretraining instead of captions.
  # conversations:
  # Use only a seeded random sample of this many instructions.
  # max_instructions:
  # Use only a seeded random sample of this many captions.
  # max_captions:
  # How many images or instructions are held out for validation. With task.prompt, the default
  # is a quarter of the images, up to 200; above 2,000 images, it is a tenth, up to 1,000. For
  # instructions, see docs/open-ended.md. A classifier of `comd label` has no validation set by
  # default.
  # validation_size:
  # Abort if more than this fraction of the records, and more than 10, are invalid.
  # max_invalid_fraction: 0.01
  # The encoding of files that are neither UTF-8 nor UTF-16. One of: utf-8, utf-16, latin-1,
  # windows-1252, shift_jis, gb18030, euc-kr, big5.
  # encoding: utf-8
  # Further folders in which the absolute image paths of a dataset may lie.
  # image_roots: []

task:
  # The prompt that is asked about every image.
  # prompt:
  # The allowed answers, as a line of CSV: 'sand,water,"snow, ice"'.
  # choices:
  # A JSON Schema that every answer must match.
  # schema:
  # Human labels for some images: CSV, JSON Lines, or a folder of class folders.
  # labels: []
  # The agreement with the teacher at which a task's student is good enough. Changing it on a
  # finished run only recomputes the verdict.
  # target: 0.9
  # How to group related images, to prevent leakage between training and validation: by
  # near-duplicates and video frames (auto), by subfolder (folder), or not at all (none). One
  # of: auto, folder, none.
  # group_by: auto
  # Whether to correct the teacher's bias toward some choices, using its logprobs.
  # calibration: true
  # The range of 16-bit pixel values to scale to 0-255, such as 0-4095. With auto, it is the
  # student's range, or is measured on the images.
  # pixel_range: auto
  # Whether an alpha channel is transparency (blend), or a band such as infrared (ignore). With
  # auto, the rule is the student's, or is measured on the images. One of: auto, blend, ignore.
  # alpha: auto
  # Whether to ask the teacher even if most images are blank.
  # allow_blank_images: false
  # For a classifier: what a class looks like, if its name says little, as in 'PET=a plastic
  # bottle'. For a schema, a class is 'field: value'. The teacher does not see the text.
  # descriptions: {}

method:
  # `paper` has the method and the hyperparameters of the paper, which are meant for a 7B
  # student, and no request limit. `small-teacher` has prompts for a teacher of under a billion
  # parameters. One of: standard, paper, small-teacher. Default: standard; small-teacher for a
  # local teacher of 100 million to a billion parameters, unless you set prompts.
  preset: paper
  # How many questions about one image the teacher writes and answers in one reply. Your own
  # questions about one image are answered together, too. With 1, each answer has a request to
  # itself. Default: 15; 1 with the preset small-teacher, with filters.confidence, with
  # models.augmentor, or with your own prompts for the augmentor but no pair_list.txt; 1 with
  # the preset paper.
  # answers_per_request:
  # Whether the student is also trained on its own untrained answers to other instructions, so
  # that it keeps following them. This takes no request. Default: true; false with the preset
  # paper.
  # replay: true
  # The request limit of the whole run, including previews, retries and reruns, or `none`. With
  # 0, a task uses only the answers of --results-from. Default: 1000 with task.prompt, otherwise
  # 900, or 2000 if method.answers_per_request is 1; none for `comd label`; none with the preset
  # paper.
  # max_teacher_requests:
  # How many times the run asks the teacher and trains. Without task.prompt, 2 or more run the
  # competitive loop, in which the student decides what is asked next. Default: 1; 4 with LoRA,
  # at least 800 requests and twice as many single questions with short answers; 4 for a
  # classifier with at least 1000 requests and 4 images per request; in `comd label`, a
  # classifier continues as long as that saves requests; 4 with the preset paper.
  # iterations:
  # How later iterations choose what the teacher answers: at random, or where the student is
  # least sure (margin). One of: random, margin. Default: margin for several iterations on more
  # instructions than the limit covers, or if comd chooses several iterations for a classifier;
  # otherwise random.
  # selection:
  # How many candidates the student scores for each selected one. See docs/open-ended.md.
  # candidates_per_answer:
  # The seed of the split, of training and of sampling.
  # seed: 1
  # The sampling temperature.
  # temperature: 0.5
  # Whether each user message of a record is asked after the record's earlier turns (context),
  # or alone (split). One of: context, split. Default: context; split with the preset paper.
  # turns: context
  # With `references`, the student is trained on the answers in the file of instructions, and
  # the teacher answers only the rest. With `teacher`, those answers serve only for evaluation.
  # One of: teacher, references.
  # answers: teacher
  # How answers are scored: from the judge's logprobs (expected), from its reply (written), by
  # its pairwise preference, or by rules without a judge (agreement). If this is unset, short
  # answers are compared directly, and long ones get expected scores. See docs/open-ended.md.
  # One of: expected, preference, written, agreement. Default: expected with models.judge.
  # scores:
  # An instruction is difficult if (|teacher score - student score| + 1) / higher score reaches
  # this threshold (eq. 6 of the paper).
  # threshold: 0.33
  # Whether to test the judge, and to use agreement if it is no better than chance.
  # check_judge: true
  # How often the judge is asked until its reply can be parsed. Default: 1 under a request
  # limit, otherwise 3.
  # judge_attempts:
  # Turns on the paper's rule: judge all instructions, and augment the difficult ones, as many
  # easy ones, and at least this many in total. Default: unset; 0 with the preset paper.
  # min_new_instructions:
  # How near-duplicates of existing instructions are recognized. Unlike rouge-l, content-words
  # keeps short questions that differ in one word. One of: content-words, rouge-l. Default:
  # content-words; rouge-l with the preset paper.
  # duplicates: content-words

# A folder of files that override the built-in prompts: judge.txt, preference.txt,
# augmentor.txt, augmentor_list.txt, pair_list.txt, conversation.txt, answer_list.txt,
# bootstrap.txt, system.txt, captions.txt, tasks.txt. In the first eight, {image} marks the
# image's position. Put static text first: it is served from the prefix cache.
# prompts:

# Benchmarks that are evaluated after projector pretraining and after every iteration, as in
# [{name: scienceqa, path: data/scienceqa, limit: 500, temperature: 0.5}]. The last two fields
# are optional. The name is one of: scienceqa, seed-bench, llava, shapes, exact-match, table,
# captions. A table is a VLMEvalKit .tsv.
# evaluate: []

# Where vision-language models run: cpu is the native engine. The experimental PyTorch engine
# has more model families, and runs on all GPUs (cuda), on one (cuda:N) or on the CPU
# (torch-cpu). See docs/gpu.md.
# device: cpu

engine:
  # A command that workers run for inference instead of the native engine, such as `vllm serve
  # {model} --host 127.0.0.1 --port {port}`. See docs/gpu.md.
  # serve:
  # A command that a worker runs for fine-tuning instead of the native engine, such as `torchrun
  # train.py --model {model} --data {data} --out {out}`.
  # train:

filters:
  # A filter for the teacher's answers: skip if more than this fraction of an answer repeats
  # itself.
  # repetition: 0.5
  # A filter for the teacher's answers: skip answers such as "I can't help with that".
  # refusal: true
  # A filter for the teacher's answers: skip answers that reached max_new_tokens.answer.
  # truncated: false
  # A filter for the teacher's answers: skip if the least likely token's probability is below
  # this.
  # confidence: false
  # Your own filter, which reads and writes JSON Lines. See docs/data.md.
  # command:

max_new_tokens:
  # The maximum number of tokens in an answer. Default: 256 with task.prompt, otherwise 512.
  # answer:
  # The maximum number of tokens in a reply of the judge.
  # judge: 256
  # The maximum number of tokens in a new instruction.
  # instruction: 128

pretrain:
  # The weights that are trained. One of: projector, projector-and-language, all,
  # vision-and-projector.
  # trainable: projector
  # The number of samples in a step, over all workers.
  # batch_size: 16
  # The number of passes over the training data.
  # num_train_epochs: 1
  # The peak learning rate.
  # learning_rate: 0.002
  # The fraction of the steps over which the learning rate rises. Cosine decay follows.
  # warmup_ratio: 0.03
  # Raises the number of epochs, up to 5, until training has this many steps. Default: 150 for a
  # task, unless the epochs are given.
  # min_steps:
  # AdamW's weight decay.
  # weight_decay: 0.0
  # AdamW's decay rates of the two moments.
  # betas: [0.9, 0.999]
  # AdamW's epsilon.
  # adam_epsilon: 1e-08
  # The norm at which gradients are clipped; 0 disables clipping.
  # max_grad_norm: 1.0
  # The number of data-parallel shards of each batch. It is fixed, so that results do not depend
  # on the number of workers. Use at least the largest number of workers. Default: 16; with
  # device, as for fine-tuning; 16 with the preset paper.
  # virtual_ranks:
  # The number of steps between two checkpoints.
  # save_steps: 50
  # The number of copies of each optimizer shard. With 2, training survives the loss of a
  # worker; 0 keeps a copy on every worker.
  # optimizer_replicas: 2
  # Saves memory, and takes a third longer. The results are bit-identical.
  # gradient_checkpointing: false
  # For slow networks, bf16 rounds the gradients and halves their traffic. One of: f32, bf16.
  # gradient_dtype: f32

finetune:
  # Whether LoRA adapters are trained instead of the language model's weights, and merged at the
  # end. A mapping with any of the next three keys means true. Default: true for a student of at
  # least 100 million parameters, unless finetune.trainable or engine.train rules it out; true
  # with device; false with the preset paper.
  # lora:
    # The rank of the adapters.
    # r: 16
    # The adapters' output is scaled by lora_alpha / r.
    # lora_alpha: 32.0
    # The layers that get adapters, in every block of the language model.
    # target_modules: [q_proj, k_proj, v_proj, o_proj, gate_proj, up_proj, down_proj]
  # The weights that are trained. One of: projector, projector-and-language, all,
  # vision-and-projector.
  # trainable: projector-and-language
  # The number of samples in a step, over all workers. Default: 8 for a task; otherwise 16, but
  # 2 with lists of answers and 4 without, if the batch grows by default or the limit is below
  # 10000 requests; with device, at least 2 for each virtual rank; 16 with the preset paper.
  # batch_size:
  # The number of passes over the training data. Default: 1, but for instructions without lists
  # of answers, under a limit below 10000 requests: 2 for one iteration, and 3 for selection by
  # margin with LoRA; 1 with the preset paper.
  # num_train_epochs:
  # The peak learning rate. Default: with LoRA, 1e-3 for a task and 5e-4 for instructions, or
  # 2.5e-4 for selection by margin with 3 epochs or more; without LoRA, 5e-5 and 2e-5. A task's
  # student that is too small for LoRA keeps 1e-3; 2e-05 with the preset paper.
  # learning_rate:
  # The fraction of the steps over which the learning rate rises. Cosine decay follows. Default:
  # 0.05 for a task or with LoRA, otherwise 0.03; 0.03 with the preset paper.
  # warmup_ratio:
  # Raises the number of epochs, up to 5, until training has this many steps. Default: unless
  # the epochs are given, 150 for a task, and otherwise 15 under a limit below 10000 requests; 0
  # with the preset paper.
  # min_steps:
  # AdamW's weight decay.
  # weight_decay: 0.0
  # AdamW's decay rates of the two moments.
  # betas: [0.9, 0.999]
  # AdamW's epsilon.
  # adam_epsilon: 1e-08
  # The norm at which gradients are clipped; 0 disables clipping.
  # max_grad_norm: 1.0
  # The number of data-parallel shards of each batch. It is fixed, so that results do not depend
  # on the number of workers. Use at least the largest number of workers. Default: 4 for a task;
  # otherwise 16, but 2 if the batch grows by default or the limit is below 10000 requests; with
  # device, one for each device, or 4 for `comd coordinator`; 16 with the preset paper.
  # virtual_ranks:
  # The number of steps between two checkpoints.
  # save_steps: 50
  # The number of copies of each optimizer shard. With 2, training survives the loss of a
  # worker; 0 keeps a copy on every worker.
  # optimizer_replicas: 2
  # Saves memory, and takes a third longer. The results are bit-identical.
  # gradient_checkpointing: false
  # For slow networks, bf16 rounds the gradients and halves their traffic. One of: f32, bf16.
  # gradient_dtype: f32
  # Whether the PyTorch engine trains only LoRA. vLLM does not load an adapter that has the
  # projector in it. A projector of more than 30 million parameters is always frozen. Default:
  # true with the PyTorch engine, unless the projector is pretrained or given a learning rate.
  # freeze_projector:
  # With LoRA, the learning rate of the projector. Default: 1e-4 for a task, at most 1e-4 with
  # replay, and otherwise the learning rate.
  # projector_learning_rate:
  # The batch size and the virtual ranks are doubled, up to this batch size, as long as an epoch
  # keeps 500 steps. The learning rate grows with the square root of that factor, to at most
  # twice its value. Default: 64 for instructions with LoRA on the native engine, unless you set
  # finetune.batch_size, finetune.virtual_ranks or finetune.learning_rate; 16 with the preset
  # paper.
  # max_batch_size:
  # Whether training stops when the validation loss no longer falls. Default: true without
  # engine.train.
  # early_stopping:
  # Whether to save the student in bf16, if that does not change its answers.
  # save_bf16: true

# The spending limit for endpoints, over all reruns. It needs models.teacher.price.
# budget:

# The fraction of answers and training steps that a second worker recomputes, to detect silent
# data corruption. A faulty worker is reported and excluded. 0 disables the check.
# verify: 1 %

coordinator:
  # The address for jobs and heartbeats. Port 0 picks a free port.
  # control: "tcp://*:7700"
  # The address for files.
  # bulk: "tcp://*:7701"
  # The address of the dashboard; `none` disables it.
  # dashboard: "127.0.0.1:7780"

timing:
  # The time between two heartbeats of a worker.
  # heartbeat: 500ms
  # A worker that is silent for this long gets no new jobs.
  # suspect_after: 1500ms
  # After this much silence, a worker's jobs are reassigned. The timeout is extended for a
  # worker that has timed out and come back. If the connection closes, it is 500ms.
  # gone_after: 2500ms
  # A job is reassigned unless its worker renews the lease within this time.
  # lease: 12s
  # The timeout of the first step of a training run.
  # first_step: 5m
