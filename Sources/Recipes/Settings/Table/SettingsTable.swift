import ComdData
public import ComdFormats
public import ComdMessages
import ComdOpenEndedRules
public import ComdSharedRules
import ComdTaskRules

/// Every setting of a run, declared once.
///
/// These follow from a declaration: the key of a config file and of `--set`, the flag and its help,
/// the option of `RunOptions` and of Python, the line in the saved `cluster.yaml` and in that of
/// `comd init`, the pinned digest, and the entry in docs/reference/settings.md.
///
/// Settings are resolved in this order, so a default or a scope may read those above it.
/// `DefaultRules.swift` has the defaults that are not constant.
public final class SettingsTable: Sendable {
  public let run = Setting(
    "run", .name, in: .member(\.run), default: .runName, pin: .notPinned,
    help: "The run's name in the status and in reports.")

  // MARK: Task

  public let prompt = Setting(
    "task.prompt", .text, in: .member(\.taskSettings.definition.prompt), for: [.task],
    default: .unset, flag: SettingFlag("prompt", in: .task),
    help: "The prompt that is asked about every image.")
  public let choices = Setting(
    "task.choices", .choices, in: .choices, for: [.task],
    flag: SettingFlag("choices", "a,b,c", in: .task),
    help: #"The allowed answers, as a line of CSV: 'sand,water,"snow, ice"'."#)
  public let schema = Setting(
    "task.schema", .path, in: .schema, for: [.task], flag: SettingFlag("schema", "file", in: .task),
    pin: .text { $0.task?.definition.schema },
    help: "A JSON Schema that every answer must match.")
  public let labels = Setting(
    "task.labels", .paths, in: .member(\.taskSettings.labels), for: [.task],
    flag: SettingFlag("labels", "path", in: .inputs), pin: .fileName,
    help: "Human labels for some images: CSV, JSON Lines, or a folder of class folders.")
  public let target = Setting(
    "task.target", .number(Verdict.targetRange), in: .member(\.taskSettings.target), for: [.task],
    flag: SettingFlag("target", "fraction", in: .verdict), pin: .notPinned,
    help: """
      The agreement with the teacher at which a task's student is good enough. Changing it on a \
      finished run only recomputes the verdict.
      """)
  public let grouping = Setting<Grouping>(
    "task.group_by", .oneOf, in: .member(\.taskSettings.grouping), for: [.task],
    flag: SettingFlag("group-by", "rule", in: .student),
    help: """
      How to group related images, to prevent leakage between training and validation: by \
      near-duplicates and video frames (auto), by subfolder (folder), or not at all (none).
      """)
  public let calibrates = Setting(
    "task.calibration", .boolean, in: .member(\.taskSettings.calibrates), for: [.task],
    needs: [.choicesOfModel], flag: SettingFlag("calibration", in: .answering),
    help: "Whether to correct the teacher's bias toward some choices, using its logprobs.")
  public let pixelRange = Setting<PixelRange?>(
    "task.pixel_range", ValueType.pixelRange.or("auto"),
    in: .member(\.reading.imageOptions.pixelRange),
    flag: SettingFlag("pixel-range", "low-high", in: .answering), pin: .effect,
    help: """
      The range of 16-bit pixel values to scale to 0-255, such as 0-4095. With auto, it is the \
      student's range, or is measured on the images.
      """)
  public let alpha = Setting<PixelMapping.Alpha?>(
    "task.alpha", ValueType<PixelMapping.Alpha>.oneOf.or("auto"),
    in: .member(\.reading.imageOptions.alpha),
    flag: SettingFlag("alpha", "rule", in: .answering), pin: .effect,
    help: """
      Whether an alpha channel is transparency (blend), or a band such as infrared (ignore). With \
      auto, the rule is the student's, or is measured on the images.
      """)
  public let allowsBlankImages = Setting(
    "task.allow_blank_images", .boolean,
    in: .member(\.reading.imageOptions.allowsBlankImages),
    flag: SettingFlag("allow-blank-images", in: .answering), pin: .notPinned,
    help: "Whether to ask the teacher even if most images are blank.")

  // MARK: Data

  public let images = Setting(
    "data.images", .path, in: .member(\.data.images), default: .unset,
    flag: SettingFlag("images", in: .inputs), pin: .fileName,
    help: "The folder of images. Its subfolders are included.")
  public let instructions = Setting(
    "data.instructions", .fileOrFolder(mustExist: false), in: .member(\.data.instructions),
    for: [.instructions], default: .instructionsFile,
    flag: SettingFlag("instructions", "file", in: .instructions), pin: .fileName,
    help: """
      Example questions, as a text file with one on each line, as CSV or JSON Lines with the \
      fields `image` and `question`, or in another format of docs/data.md, such as LLaVA's.
      """)
  public let instructionsPerImage = Setting(
    "data.instructions_per_image", .integer(BootstrapPlan.perImageRange),
    in: .optional(\.reading.instructionsPerImage), for: [.instructions],
    default: .instructionsPerImage,
    flag: SettingFlag("instructions-per-image", "count", in: .instructions), pin: .effect,
    help: "How many questions the teacher writes per image, if there is no file of instructions.")
  public let captions = Setting(
    "data.captions", .path, in: .optional(\.data.captions),
    flag: SettingFlag("captions", "file", in: .instructions), pin: .fileName,
    help: "Captioned images, for projector pretraining and for new instructions.")
  public let conversations = Setting(
    "data.conversations", .path, in: .optional(\.data.conversations), pin: .fileName,
    help: "Conversations in LLaVA's format, for projector pretraining instead of captions.")
  public let maxInstructions = Setting(
    "data.max_instructions", .integer(1...1_000_000_000), in: .optional(\.data.instructionsLimit),
    for: [.instructions], help: "Use only a seeded random sample of this many instructions.")
  public let maxCaptions = Setting(
    "data.max_captions", .integer(1...1_000_000_000), in: .optional(\.data.captionsLimit),
    needs: [.captions], help: "Use only a seeded random sample of this many captions.")
  public let validationSize = Setting(
    "data.validation_size", .integer(0...1_000_000), in: .optional(\.data.validationSize),
    flag: SettingFlag("validation-size", "count", in: .plan),
    help: """
      How many images or instructions are held out for validation. With \(key: "task.prompt"), the \
      default is a quarter of the images, up to 200; above 2,000 images, it is a tenth, up to \
      1,000. For instructions, see docs/open-ended.md. A classifier of `comd label` has \
      no validation set by default.
      """)
  public let maxInvalidFraction = Setting(
    "data.max_invalid_fraction", .number(0...1), in: .member(\.reading.badRecords), pin: .notPinned,
    help: "Abort if more than this fraction of the records, and more than 10, are invalid.")
  public let encoding = Setting<TextEncoding>(
    "data.encoding", .oneOf, in: .member(\.reading.encoding),
    needs: [.records], help: "The encoding of files that are neither UTF-8 nor UTF-16.")
  public let imageRoots = Setting(
    "data.image_roots", .paths, in: .member(\.reading.imageRoots), pin: .notPinned,
    help: "Further folders in which the absolute image paths of a dataset may lie.")

  public let prompts = Setting(
    "prompts", .path, in: .prompts, for: [.instructions], pin: .fileName,
    help: """
      A folder of files that override the built-in prompts: judge.txt, preference.txt, \
      augmentor.txt, augmentor_list.txt, pair_list.txt, conversation.txt, answer_list.txt, \
      bootstrap.txt, system.txt, captions.txt, tasks.txt. In the first eight, {image} marks the \
      image's position. Put static text first: it is served from the prefix cache.
      """)
  public let benchmarks = Setting(
    "evaluate", ValueType.benchmark.list(allowed: "a list of mappings"), in: .member(\.evaluate),
    pin: .fileName,
    help: """
      Benchmarks that are evaluated after projector pretraining and after every iteration, as in \
      [{name: scienceqa, path: data/scienceqa, limit: 500, temperature: 0.5}]. The last two fields \
      are optional. The name is one of: \
      \(EvaluationFormat.allCases.map(\.rawValue).joined(separator: ", ")). A table is a \
      VLMEvalKit .tsv.
      """)

  // A run may move to other GPUs, but not to the other engine.
  public let device = Setting<Device>(
    "device", .device, in: .member(\.device), needs: [.localVLM],
    flag: SettingFlag("device", in: .student),
    pin: .text { $0.device.usesTorch ? "torch" : nil },
    help: """
      Where vision-language models run: cpu is the native engine. The experimental PyTorch engine \
      has more model families, and runs on all GPUs (cuda), on one (cuda:N) or on the CPU \
      (torch-cpu). See docs/gpu.md.
      """)

  // The commands themselves may change, so that a broken one can be fixed.
  public let serveCommand = Setting(
    "engine.serve", .command(with: ["port"], of: EngineSettings.serveNames),
    in: .optional(\.engineSettings.serve), pin: .text { "\($0.engine?.serve != nil)" },
    secret: { _ in nil },
    help: """
      A command that workers run for inference instead of the native engine, such as `vllm serve \
      {model} --host 127.0.0.1 --port {port}`. See docs/gpu.md.
      """)
  public let trainCommand = Setting(
    "engine.train", .command(with: ["model", "data", "out"], of: EngineSettings.trainNames),
    in: .optional(\.engineSettings.train), needs: [.training],
    pin: .text { "\($0.engine?.train != nil)" },
    secret: { _ in nil },
    help: """
      A command that a worker runs for fine-tuning instead of the native engine, such as \
      `torchrun train.py --model {model} --data {data} --out {out}`.
      """)

  // MARK: Models

  public let teacher = ModelKeys(.teacher)
  public let teacherEndpoint = EndpointKeys(.teacher)
  public let encoder = Setting(
    "models.student.encoder", .encoders, in: .optional(\.classifier), default: .encoder,
    pin: .fileName,
    help: """
      Makes the student a classifier, for which comd compares these vision encoders. See \
      docs/tasks.md.
      """)
  public let student = ModelKeys(.student)
  public let judge = ModelKeys(.judge)
  public let judgeEndpoint = EndpointKeys(.judge)
  public let augmentor = ModelKeys(.augmentor)
  public let augmentorEndpoint = EndpointKeys(.augmentor)

  public let descriptions = Setting(
    "task.descriptions", .descriptions, in: .member(\.taskSettings.descriptions),
    for: [.task, .classifier], flag: SettingFlag("describe", "class=text", in: .student),
    help: """
      For a classifier: what a class looks like, if its name says little, as in 'PET=a plastic \
      bottle'. For a schema, a class is 'field: value'. The teacher does not see the text.
      """)

  // MARK: Method

  public let preset = Setting<MethodPreset>(
    "method.preset", .oneOf, in: .member(\.method.preset), for: [.instructions], default: .preset,
    flag: SettingFlag("preset", "name", in: .instructions),
    help: """
      `paper` has the method and the hyperparameters of the paper, which are meant for a 7B \
      student, and no request limit. `small-teacher` has prompts for a teacher of under a billion \
      parameters.
      """)
  public let answersPerRequest = Setting(
    "method.answers_per_request", .integer(1...50), in: .member(\.method.answersPerRequest),
    for: [.instructions], default: .answersPerRequest, paper: 1,
    help: """
      How many questions about one image the teacher writes and answers in one reply. Your own \
      questions about one image are answered together, too. With 1, each answer has a request to \
      itself.
      """)
  public let replays = Setting(
    "method.replay", .boolean, in: .member(\.method.replays), for: [.instructions],
    needs: [.training], paper: false,
    help: """
      Whether the student is also trained on its own untrained answers to other instructions, so \
      that it keeps following them. This takes no request.
      """)
  public let maxTeacherRequests = Setting(
    "method.max_teacher_requests", .requestLimit, in: .requestLimit, default: .requestLimit,
    paper: RunSettings.noRequestLimit,
    flag: SettingFlag("max-teacher-requests", "count", in: .plan), pin: .notPinned,
    help: """
      The request limit of the whole run, including previews, retries and reruns, or `none`. With \
      0, a task uses only the answers of --results-from.
      """)
  public let iterations = Setting(
    "method.iterations", .integer(0...1_000), in: .member(\.method.iterations),
    default: .iterations, paper: 4, flag: SettingFlag("iterations", "count", in: .plan),
    help: """
      How many times the run asks the teacher and trains. Without \(key: "task.prompt"), 2 or \
      more run the competitive loop, in which the student decides what is asked next.
      """)
  public let selection = Setting<SelectionRule>(
    "method.selection", .oneOf, in: .member(\.method.selection), needs: [.selection],
    default: .selection,
    flag: SettingFlag("selection", "rule", in: .plan),
    help: """
      How later iterations choose what the teacher answers: at random, or where the student is \
      least sure (margin).
      """)
  public let candidatesPerAnswer = Setting(
    "method.candidates_per_answer", .integer(Method.candidatesPerAnswerRange),
    in: .optional(\.method.candidatesPerAnswer),
    needs: [.severalIterations],
    help: "How many candidates the student scores for each selected one. See docs/open-ended.md.")
  public let seed = Setting(
    "method.seed", .seed, in: .member(\.method.seed), flag: SettingFlag("seed", in: .student),
    help: "The seed of the split, of training and of sampling.")
  public let temperature = Setting(
    "method.temperature", .number(0...10), in: .member(\.method.temperature), for: [.instructions],
    help: "The sampling temperature.")
  public let turns = Setting<TurnHandling>(
    "method.turns", .oneOf, in: .member(\.turns), for: [.instructions], needs: [.ownInstructions],
    paper: .split,
    help: """
      Whether each user message of a record is asked after the record's earlier turns (context), \
      or alone (split).
      """)
  public let answers = Setting<AnswerSource>(
    "method.answers", .oneOf, in: .member(\.answers), for: [.instructions],
    needs: [.ownInstructions],
    help: """
      With `references`, the student is trained on the answers in the file of instructions, and \
      the teacher answers only the rest. With `teacher`, those answers serve only for evaluation.
      """)
  public let scores = Setting<ScoreSource>(
    "method.scores", .oneOf, in: .optional(\.method.requestedScores), for: [.instructions],
    default: .scores,
    help: """
      How answers are scored: from the judge's logprobs (expected), from its reply (written), by \
      its pairwise preference, or by rules without a judge (agreement). If this is unset, short \
      answers are compared directly, and long ones get expected scores. See docs/open-ended.md.
      """)
  public let threshold = Setting(
    "method.threshold", .number(0...10), in: .member(\.method.threshold), for: [.instructions],
    needs: [.assessment],
    help: """
      An instruction is difficult if (|teacher score - student score| + 1) / higher score reaches \
      this threshold (eq. 6 of the paper).
      """)
  public let checksJudge = Setting(
    "method.check_judge", .boolean, in: .member(\.method.checksJudge), for: [.instructions],
    needs: [.judge],
    help: "Whether to test the judge, and to use agreement if it is no better than chance.")
  // It is not pinned, because its default depends on the limit.
  public let judgeAttempts = Setting(
    "method.judge_attempts", .integer(1...100), in: .member(\.method.judgeAttempts),
    for: [.instructions], needs: [.judge, .assessment], default: .judgeAttempts, pin: .notPinned,
    help: "How often the judge is asked until its reply can be parsed.")
  public let minNewInstructions = Setting(
    "method.min_new_instructions", .integer(0...10_000_000),
    in: .optional(\.method.minNewInstructions), for: [.instructions], paper: 0,
    help: """
      Turns on the paper's rule: judge all instructions, and augment the difficult ones, as many \
      easy ones, and at least this many in total.
      """)
  public let duplicates = Setting<DuplicateRule>(
    "method.duplicates", .oneOf, in: .member(\.method.duplicates), for: [.instructions],
    paper: .rougeL,
    help: """
      How near-duplicates of existing instructions are recognized. Unlike rouge-l, content-words \
      keeps short questions that differ in one word.
      """)

  /// They are not pinned: a user can correct them, and resume without paying for answers again.
  let filters = AnswerFilter.all.map { filter in
    Setting<Double?>(
      "filters." + filter.name, .threshold(of: filter),
      in: .member(\.filters.thresholds[filter.name]),
      needs: [.training] + (SettingsTable.filterNeeds[filter.name] ?? []), pin: .notPinned,
      help: "A filter for the teacher's answers: \(filter.summary).")
  }
  let filterCommand = Setting(
    "filters.command", .filterCommand, in: .filterCommand, needs: [.training], pin: .notPinned,
    secret: { _ in nil },
    help: "Your own filter, which reads and writes JSON Lines. See docs/data.md.")

  public let maxNewTokens = Setting(
    "max_new_tokens.answer", .integer(1...100_000), in: .answerTokens, default: .answerTokens,
    flag: SettingFlag("max-new-tokens", "count", in: .answering),
    help: "The maximum number of tokens in an answer.")
  public let maxJudgeTokens = Setting(
    "max_new_tokens.judge", .integer(1...100_000), in: .member(\.maxTokens.judge),
    needs: [.instructions, .judge], help: "The maximum number of tokens in a reply of the judge.")
  public let maxInstructionTokens = Setting(
    "max_new_tokens.instruction", .integer(1...100_000), in: .member(\.maxTokens.instruction),
    needs: [.instructions], help: "The maximum number of tokens in a new instruction.")

  // MARK: Training

  public let pretrain = TrainingKeys(.pretrain)
  public let lora = LoRAKeys()
  public let finetune = TrainingKeys(.finetune)
  public let freezesProjector = Setting(
    "finetune.freeze_projector", .boolean, in: .member(\.finetune.freezesProjector),
    for: [.fineTuning, .lora], needs: [.builtInTrainer, .torchEngine], default: .freezesProjector,
    help: """
      Whether the PyTorch engine trains only LoRA. vLLM does not load an adapter that has the \
      projector in it. A projector of more than 30 million parameters is always frozen.
      """)
  public let projectorLearningRate = Setting(
    "finetune.projector_learning_rate", .number(above: 0, to: 1),
    in: .optional(\.finetune.projectorLearningRate), for: [.fineTuning, .lora],
    needs: [.builtInTrainer],
    default: .projectorLearningRate, help: "With LoRA, the learning rate of the projector.")
  public let maxBatchSize = Setting(
    "finetune.max_batch_size", .integer(1...4_096), in: .optional(\.maxBatchSize),
    for: [.fineTuning], needs: [.builtInTrainer], default: .maxBatchSize, paper: 16,
    help: """
      The batch size and the virtual ranks are doubled, up to this batch size, as long as an epoch \
      keeps \(TrainingArguments.epochStepsMin) steps. The learning rate grows with the square root \
      of that factor, to at most twice its value.
      """)
  public let stopsEarly = Setting(
    "finetune.early_stopping", .boolean, in: .member(\.finetune.stopsEarly),
    for: [.task, .fineTuning], default: .earlyStopping,
    help: "Whether training stops when the validation loss no longer falls.")
  public let savesBF16 = Setting(
    "finetune.save_bf16", .boolean, in: .member(\.finetune.savesBF16), for: [.task, .fineTuning],
    needs: [.builtInTrainer], default: .constant(true),
    help: "Whether to save the student in bf16, if that does not change its answers.")

  // MARK: Cluster

  public let budget = Setting(
    "budget", .number(above: 0, to: 1e12), in: .optional(\.budget), for: [.modelAsTeacher],
    flag: SettingFlag("budget", "amount", in: .endpoint), pin: .notPinned,
    help: """
      The spending limit for endpoints, over all reruns. It needs \(key: "models.teacher.price").
      """)
  public let verify = Setting(
    "verify", .percentage, needs: [.nativeEngine], default: .constant(0.01), pin: .notPinned,
    help: """
      The fraction of answers and training steps that a second worker recomputes, to detect silent \
      data corruption. A faulty worker is reported and excluded. 0 disables the check.
      """)
  public let controlAddress = Setting(
    "coordinator.control", .zeroMQ, in: .member(\.coordinator.control), pin: .notPinned,
    help: "The address for jobs and heartbeats. Port 0 picks a free port.")
  public let bulkAddress = Setting(
    "coordinator.bulk", .zeroMQ, in: .member(\.coordinator.bulk), pin: .notPinned,
    help: "The address for files.")
  public let dashboardAddress = Setting(
    "coordinator.dashboard", ValueType.hostAndPort.or("none"), in: .member(\.coordinator.dashboard),
    pin: .notPinned, help: "The address of the dashboard; `none` disables it.")
  public let heartbeat = Setting(
    "timing.heartbeat", .time(.milliseconds(10) ... .seconds(60)),
    in: .member(\.timing.heartbeatEvery), pin: .notPinned,
    help: "The time between two heartbeats of a worker.")
  public let suspectAfter = Setting(
    "timing.suspect_after", .timeout, in: .member(\.timing.suspectAfter), pin: .notPinned,
    help: "A worker that is silent for this long gets no new jobs.")
  public let goneAfter = Setting(
    "timing.gone_after", .timeout, in: .member(\.timing.goneAfter), pin: .notPinned,
    help: """
      After this much silence, a worker's jobs are reassigned. The timeout is extended for a \
      worker that has timed out and come back. If the connection closes, it is 500ms.
      """)
  public let lease = Setting(
    "timing.lease", .timeout, in: .member(\.timing.leaseDuration), pin: .notPinned,
    help: "A job is reassigned unless its worker renews the lease within this time.")
  public let firstStep = Setting(
    "timing.first_step", .timeout, in: .member(\.timing.firstStepPatience), needs: [.trainingSteps],
    pin: .notPinned,
    help: "The timeout of the first step of a training run.")
}

extension SettingsTable {
  /// Short names for the options of `--learning-rate` and `--resolution`.
  public var learningRate: Setting<Double> { finetune.learningRate }
  public var resolution: Setting<TaskSettings.Resolution> { student.resolution }

  /// A task drops refusals as invalid answers, and an external trainer never gets a truncated one.
  private static let filterNeeds: [String: [Scope]] = [
    "refusal": [.instructions], "truncated": [.builtInTrainer], "confidence": [.modelAsTeacher],
  ]

  package static let shared = SettingsTable()

  /// Every setting, with the path of the property that declares it.
  static let declarations = findSettings(in: shared, path: [])
  static let all = declarations.map(\.setting)

  /// The settings that have a flag.
  package static let flags = all.map(\.info).filter { $0.flag != nil }

  /// The section that contains a key or a section; "" is the whole file.
  static func section(of key: String) -> String {
    key.lastIndex(of: ".").map { String(key[..<$0]) } ?? ""
  }

  private static func findSettings(in value: Any, path: [String])
    -> [(property: String, setting: any AnySetting)]
  {
    guard let setting = value as? any AnySetting else {
      return Mirror(reflecting: value).children.flatMap { child in
        findSettings(in: child.value, path: path + [child.label].compactMap(\.self))
      }
    }
    // The options `student` and `teacher.apiKey` set `student.name` and `teacherEndpoint.apiKey`.
    let property = path.filter { $0 != "name" }.joined(separator: ".")
    return [(property.replacing("teacherEndpoint.", with: "teacher."), setting)]
  }
}
