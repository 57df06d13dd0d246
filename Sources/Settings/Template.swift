import Distillation
import Domain
import Foundation

extension ClusterSettings {
  /// A commented settings file with every key, at its default where it has one.
  ///
  /// - Parameter run: the name of the run.
  public static func template(run: String = "comd") -> String {
    var settings = ClusterSettings(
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
    # Settings of a run of competitive distillation: comd run --config cluster.yaml --dir RUN
    # Relative paths start at this file's folder. A line that begins with '#' shows a key that is
    # not set. Where the paper names a value (section 4.1.3), it is the default.

    run: \(run)                    # letters, digits, '.', '_', '-'

    # Where the coordinator listens. Port 0 takes any free one. dashboard: none leaves it out.
    # journal: what the record of all decisions may take on the disk (comd simulate --replay), or
    # none.
    coordinator:
      control: \(coordinator.control.zeroMQ)
      bulk: \(coordinator.bulk.zeroMQ)
      dashboard: \(coordinator.dashboard?.authority ?? "none")
      journal: \(coordinator.journalBytesMax?.writtenBytes ?? "none")

    # A model is a Hugging Face folder, a GGUF file, or a name at the hub (OWNER/NAME@REVISION).
    # The teacher is also judge and augmentor. conversation: the form of a dialogue; own, which is
    # the model's chat template, or one of \(ChatTemplate.names.joined(separator: ", ")).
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
    \(lines(of: models.teacher, key: "teacher"))
    \(lines(of: models.student, key: "student"))

    data:
      instructions: \(data.instructions)   # LLaVA's JSON; answers in it are dropped
      images: \(data.images)
      captions: \(data.captions ?? "none")           # pictures and captions; without it no stage 1
      # conversations: data/dialogues.json  # in place of captions: stage 1 learns these
      # instructions_limit: 1000            # at most so many, a seeded sample
      # captions_limit: 10000
      # held_out: 300                       # questions that measure each round; 0: none
      # questions_each: 3                   # about each picture, written by the teacher
      bad_records: \(reading.badRecords)          # the share that may be unusable; 10 always may be
      # encoding: windows-1252              # of files that are neither UTF-8 nor UTF-16
      # picture_roots: [/data/pictures]     # where pictures with a whole path may also lie

    method:
      iterations: \(method.iterations)
      # preset: paper                       # all as in the paper: docs/results.md
      # new_questions: 6000                 # in each round, at least; else as many as at first
      threshold: \(method.threshold)       # difficult iff S >= threshold (eq. 6)
      rouge_l_max: \(method.rougeLMax)      # a new instruction is admitted below this only
      temperature: \(method.temperature)      # of teacher, judge and augmentor
      scores: \(scores)      # or preference, written, agreement: docs/judging.md
      judge_attempts: \(method.judgeAttempts)     # attempts at written scores that can be read
      taught: \(trainOn)           # in each round; or new, as in the paper
      samples: \(samples)    # learnt as they are asked; or dialogues, as in the paper
      pictures: \(images)       # of stage 1, for new questions; or same, as in the paper
      seed: \(method.seed)
      turns_max: \(method.turnsMax)          # of a conversation made of one picture's answers
      instruction_characters_max: \(method.instructionCharactersMax)

    # The most tokens that a model may say.
    tokens_max: { answer: \(maxTokens.answer), judge: \(maxTokens.judge), \
    instruction: \(maxTokens.instruction) }

    # Stage 1. trainable: projector, projector-and-language, or all. clip_norm: 0 leaves gradients.
    # optimizer: adamw, or lion, which keeps half as much; docs/training.md says what it needs.
    # virtual_ranks: the batch is split over so many, whoever computes them; at least the most
    # workers that you will use. checkpoint_every: steps.
    # gradient_checkpointing: true takes less memory and a third more time; the same bits.
    # optimizer_replicas: workers that keep the moments of each part of the student: 2, so that any
    # one may be lost; 0: all. gradient_dtype: bf16 halves what workers send each other, for slow
    # networks, and rounds it.
    pretrain:
    \(text(of: pretrain))

    # The tuning of every iteration. With lora, low-rank adapters are trained in place of the
    # language model's weights, and merged into them at the end: trainable is then
    # projector-and-language, the default.
    tune:
    \(text(of: finetune))
    \(lines(of: finetune.adapters))

    noun_phrases: \(nounPhrasesLine)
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
    verify: \(String(format: "%g", verify * 100)) %

    # How patient the cluster is. suspect_after: silence after which a worker gets no new work;
    # gone_after: silence after which its work goes to others (longer for a worker that came back
    # from more; half a second when its connection ends); lease: how long a job stays with a worker
    # that does not say it holds it; first_step: how long a training's first step may take.
    timing:
      heartbeat: \(timing.heartbeat.written)
      suspect_after: \(timing.suspectAfter.written)
      gone_after: \(timing.goneAfter.written)
      lease: \(timing.lease.written)
      first_step: \(timing.firstStep.written)

    # Questions asked after stage 1 and after every iteration.
    # name: \(EvaluationFormat.allCases.map(\.rawValue).joined(separator: ", "))
    evaluate: []
    # evaluate:
    #   - { name: scienceqa, path: data/scienceqa, limit: 500, temperature: 0.5 }

    """
  }

  private func lines(of model: ModelSettings, key: String) -> String {
    "  \(key): { path: \(model.path), conversation: \(model.chatTemplateName),"
      + " precision: \(model.precision.rawValue) }"
  }

  /// Has every key: `redacted` uses it, too.
  func text(of recipe: TrainingRecipe) -> String {
    """
      batch: \(recipe.batch)
      learning_rate: \(recipe.learningRate)
      warmup_ratio: \(recipe.warmupRatio)
      epochs: \(recipe.epochs)
      optimizer: \(recipe.optimizer.rawValue)
      weight_decay: \(recipe.weightDecay)
      betas: [\(recipe.beta1), \(recipe.beta2)]
      epsilon: \(recipe.epsilon)
      clip_norm: \(recipe.maxGradNorm)
      trainable: \(recipe.trained.written)
      virtual_ranks: \(recipe.virtualRanks)
      checkpoint_every: \(recipe.checkpointEvery)
      optimizer_replicas: \(recipe.optimizerReplicas)
      gradient_checkpointing: \(recipe.gradientCheckpointing)
      gradient_dtype: \(recipe.gradientFormat.rawValue)
    """
  }

  private func lines(of adapters: LoRAConfig?) -> String {
    let shown = adapters ?? LoRAConfig()
    let targets = shown.orderedTargets.map(\.rawValue).joined(separator: ", ")
    let mark = adapters == nil ? "# " : ""
    return """
        \(mark)lora: { rank: \(shown.rank), alpha: \(shown.alpha),
        \(mark)        targets: [\(targets)] }
      """
  }

  private var nounPhrasesLine: String {
    switch nounPhrases {
    case .builtin: "builtin             # or a spaCy process:"
    case .spacy(let command): "{ spacy: \"\(command)\" }"
    }
  }
}
