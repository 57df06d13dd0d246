import ComdMessages

extension Wire {
  static let assignment = message(Assignment.self) { field in
    try Assignment(
      job: field("job", \.job, jobID),
      attempt: field("attempt", \.attempt, integer(.attempts)),
      address: field("address", \.address, digest),
      request: field(\.request, request))
  }

  private static let request = oneOf(JobRequest.self) { kind in
    let generation = kind("generation", JobRequest.generation, required(Wire.generation))
    let fineTuning = kind("fine_tuning", JobRequest.fineTuning, required(Wire.fineTuning))
    return {
      switch $0 {
      case .generation(let value): generation(value)
      case .fineTuning(let value): fineTuning(value)
      }
    }
  }

  private static let fineTuning = message(ExternalFineTuning.self) { field in
    try ExternalFineTuning(
      student: field("student", \.student, digest),
      samples: field("samples", \.samples, digest),
      command: field("command", \.command, text),
      batch: field("batch", \.batch, integer(.batches)),
      epochs: field("epochs", \.epochs, integer(.epochs)),
      learningRate: field("learning_rate", \.learningRate, real(0...1e6)),
      seed: field("seed", \.seed, integer(ExternalFineTuning.seeds)))
  }

  private static let generation = message(GenerationRequest.self) { field in
    try GenerationRequest(
      model: field("model", \.model, digest),
      prompt: Prompt(
        field("prompt", \.prompt.parts, list(required(part), max: WireLimits.partsMax))),
      sampling: field("sampling", \.sampling, required(sampling)),
      precision: field("precision", \.precision, enumeration(from: 0)),
      form: field("form", { $0.form == .text ? nil : $0.form }, optional(form)) ?? .text)
  }

  static let part = oneOf(PromptPart.self) { kind in
    let text = kind("text", PromptPart.text, Wire.text)
    let control = kind("control", PromptPart.special, name)
    let image = kind("image", PromptPart.image, digest)
    return {
      switch $0 {
      case .text(let value): text(value)
      case .special(let value): control(value)
      case .image(let value): image(value)
      }
    }
  }

  static let sampling = message(Sampling.self) { field in
    try Sampling(
      temperature: field("temperature", \.temperature, real(0...1000)),
      topP: field("top_p", \.topP, real(0...1)),
      maxTokens: field("max_tokens", \.maxTokens, integer(0...WireLimits.maxTokens)),
      seed: field("seed", \.seed, word),
      stops: field("stops", \.stops, list(name, max: WireLimits.stopsMax)))
  }

  private static let form = message(ReplyForm.self) { field in
    let lead = try field("lead", \.lead, text)
    let choices = try field("choices", \.choices, list(text, max: WireLimits.choicesMax))
    let isPreference = try field("preference", { $0 == .preference(lead: lead) }, flag)
    let isClassification = try field(
      "classification", { $0 == .classification(choices, lead: lead) }, flag)
    let schema = try field("schema", { $0.schema ?? "" }, text)
    let features = try field("features", \.featureCount, integer(0...WireLimits.featuresMax))
    let isSelfTest = try field("self_test", { $0 == .selfTest }, flag)
    if isSelfTest { return .selfTest }
    if features > 0 { return .features(count: features) }
    if isPreference { return .preference(lead: lead) }
    if !schema.isEmpty { return .json(schema: schema) }
    if choices.isEmpty { return .scores(lead: lead) }
    return isClassification ? .classification(choices, lead: lead) : .choice(choices, lead: lead)
  }

  static let report = message(JobReport.self) { field in
    try JobReport(
      job: field("job", \.job, jobID),
      attempt: field("attempt", \.attempt, integer(.attempts)),
      address: field("address", \.address, digest),
      outcome: field(\.outcome, outcome),
      cost: field("cost", \.cost, optional(workCost)))
  }

  static let workCost = message(WorkCost.self) { field in
    let count: FieldCoding<Int> = integer(WorkCost.countRange)
    let amount = real(WorkCost.amountRange)
    var cost = WorkCost()
    cost.tokensRead = try field("tokens_read", \.tokensRead, count)
    cost.tokensCached = try field("tokens_cached", \.tokensCached, count)
    cost.tokensWritten = try field("tokens_written", \.tokensWritten, count)
    cost.images = try field("pictures", \.images, count)
    cost.imagesCached = try field("pictures_cached", \.imagesCached, count)
    cost.prefillSeconds = try field("prefill_seconds", \.prefillSeconds, amount)
    cost.decodeSeconds = try field("decode_seconds", \.decodeSeconds, amount)
    cost.headSeconds = try field("head_seconds", \.headSeconds, amount)
    cost.towerSeconds = try field("tower_seconds", \.towerSeconds, amount)
    cost.imageSeconds = try field("image_seconds", \.imageSeconds, amount)
    cost.trainingSeconds = try field("training_seconds", \.trainingSeconds, amount)
    cost.exchangeSeconds = try field("exchange_seconds", \.exchangeSeconds, amount)
    cost.operations = try field("operations", \.operations, amount)
    cost.peakOperations = try field("peak_operations", \.peakOperations, amount)
    cost.peakBytes = try field(
      "peak_bytes", \.peakBytes, count.map({ $0 == 0 ? nil : $0 }, { $0 ?? 0 }))
    return cost
  }

  static let outcome = oneOf(JobOutcome.self) { kind in
    let success = kind("success", JobOutcome.success, required(result))
    let fineTuned = kind("fine_tuned", JobOutcome.fineTuned, digest)
    let failure = kind("failure", JobOutcome.failure, required(jobFailure))
    return {
      switch $0 {
      case .success(let value): success(value)
      case .fineTuned(let value): fineTuned(value)
      case .failure(let value): failure(value)
      }
    }
  }

  static let result = MessageCoding(write: resultFields.write) { message in
    let result = try resultFields.read(message)
    if result.hasMatchingCounts { return result }
    throw message["logprobs"].refusal(
      "\(result.logprobs.count) entries", allowed: "none, or one per token")
  }

  private static let resultFields = message(GenerationResult.self) { field in
    try GenerationResult(
      text: field("text", \.text, text),
      tokens: field("tokens", \.tokens, list(tokenID, max: WireLimits.maxTokens)),
      stop: field("stop", \.stop, enumeration(from: 1)),
      promptTokens: field("prompt_tokens", \.promptTokens, integer(.tokens)),
      logprobs: field("logprobs", \.logprobs, list(logprob, max: WireLimits.maxTokens)),
      choiceLogprobs: field(
        "choice_logprobs", \.choiceLogprobs, list(logprob, max: WireLimits.choicesMax)),
      scores: field("scores", \.scores, optional(scores)),
      features: field("features", \.features, list(feature, max: WireLimits.featuresMax)))
  }

  private static let scores = message(JudgeScores.self) { field in
    try JudgeScores(
      hundredths: field("first", \.firstHundredths, integer(JudgeScores.hundredthsRange)),
      field("second", \.secondHundredths, integer(JudgeScores.hundredthsRange)))
  }

  static let jobFailure = oneOf(JobFailure.self) { kind in
    let blob = inner("digest", digest)
    let why = inner("reason", reason)
    let blobUnavailable = kind("blob_unavailable", JobFailure.blobUnavailable, with: blob, why)
    let imageUnreadable = kind("image_unreadable", JobFailure.imageUnreadable, with: blob, why)
    let modelUnusable = kind("model_unusable", JobFailure.modelUnusable, with: blob, why)
    let promptTooLong = kind(
      "prompt_too_long", JobFailure.promptTooLong, with: inner("tokens", integer(.tokens)),
      inner("limit", integer(.tokens)))
    let outOfMemory = kind("out_of_memory", JobFailure.outOfMemory, reason)
    let machineFault = kind("machine_fault", JobFailure.machineFault, reason)
    let requestRefused = kind("request_refused", JobFailure.requestRefused, reason)
    return {
      switch $0 {
      case .blobUnavailable(let blob, let why): blobUnavailable(blob, why)
      case .imageUnreadable(let blob, let why): imageUnreadable(blob, why)
      case .modelUnusable(let blob, let why): modelUnusable(blob, why)
      case .promptTooLong(let tokens, let limit): promptTooLong(tokens, limit)
      case .outOfMemory(let value): outOfMemory(value)
      case .machineFault(let value): machineFault(value)
      case .requestRefused(let value): requestRefused(value)
      }
    }
  }

  static let attempt = message(JobAttempt.self) { field in
    try JobAttempt(
      field("job", \.job, jobID),
      attempt: field("attempt", \.attempt, integer(.attempts)))
  }
}
