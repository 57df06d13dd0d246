import ComdChatTemplates
import ComdDistillation
import ComdDomain
import ComdFormats
import Foundation
import ComdLocations
import ComdTasks

extension RunSettings {
  /// These settings as a config file that is safe to share.
  ///
  /// It is generated from the parsed values, so it has no comments. Anything that may contain an
  /// API key is omitted and listed at the top: commands, strings in `extra_body`, and parts of
  /// URLs. The coordinator's addresses are omitted too. Paths are absolute.
  public var redacted: String {
    var lines: [String] = []
    let omitted = omittedFromRedacted
    if !omitted.isEmpty {
      lines.append("# Omitted, because it may contain API keys: " + omitted.joined(separator: ", "))
    }
    lines += ["run: \(run)", "models:"]
    for role in ModelRole.allCases {
      if let model = text(of: role) { lines.append("  \(role.rawValue): \(model)") }
    }
    if let task { lines.append("task: " + text(of: task)) }
    lines.append("data: " + dataText)
    lines.append("method: " + methodText)
    lines += ["filters:"] + filters.lines(commented: false)
    lines.append("max_new_tokens: " + mapping(maxTokens.members))
    lines += ["pretrain:", block(pretrain.members)]
    if let steps = minSteps.pretrain { lines.append("  min_steps: \(steps)") }
    if classifier == nil { lines += fineTuningLines }
    if let prompts { lines.append("prompts: \(quoted(prompts))") }
    if let budget { lines.append("budget: \(budget)") }
    lines.append("verify: \(verify * 100) %")
    lines.append("timing: " + mapping(timing.members))
    if !evaluate.isEmpty { lines.append("evaluate:") }
    lines += evaluate.map { "  - " + text(of: $0) }
    return lines.joined(separator: "\n") + "\n"
  }

  /// The values that `redacted` omits because they may contain an API key, such as `engine.serve`.
  public var omittedFromRedacted: [String] {
    var omitted: [String] = []
    if engine?.serve != nil { omitted.append("engine.serve") }
    if engine?.train != nil { omitted.append("engine.train") }
    if filters.command != nil { omitted.append("filters.command") }
    for role in ModelRole.allCases {
      guard let endpoint = endpoints[role], !endpoint.isHuman else { continue }
      let key = "models.\(role.rawValue)"
      if endpoint.redactedURL != endpoint.url { omitted.append("\(key).endpoint, in part") }
      if withoutTexts(endpoint.options) != endpoint.options {
        omitted.append("\(key).extra_body, its strings")
      }
    }
    return omitted
  }

  private var fineTuningLines: [String] {
    var lines = ["finetune:", block(finetune.members)]
    if let steps = minSteps.finetune { lines.append("  min_steps: \(steps)") }
    if task != nil {
      lines += ["  early_stopping: \(finetune.stopsEarly)", "  save_bf16: \(finetune.savesBF16)"]
      if finetune.adapters == nil { lines.append("  lora: false") }
    }
    if let rate = finetune.projectorLearningRate {
      lines.append("  projector_learning_rate: \(rate)")
    }
    if let adapters = finetune.adapters, !usesDefaultLoRA {
      let targets = adapters.orderedTargets.map(\.rawValue).joined(separator: ", ")
      lines.append(
        "  lora: "
          + mapping([
            ("r", adapters.rank), ("lora_alpha", adapters.alpha),
            ("target_modules", "[\(targets)]"),
          ]))
    }
    return lines
  }

  private func text(of evaluation: EvaluationSettings) -> String {
    mapping([
      ("name", evaluation.name.rawValue), ("path", quoted(evaluation.path)),
      ("limit", evaluation.limit), ("temperature", evaluation.temperature),
    ])
  }

  /// Nil if the teacher fills the role.
  private func text(of role: ModelRole) -> String? {
    if role == .student, let classifier {
      let encoders = list(classifier.encoders.map(\.description))
      return mapping([("encoder", encoders), ("precision", models.student.precisionName)])
    }
    guard let endpoint = endpoints[role] else {
      return model(of: role).map { model in
        mapping([
          ("path", quoted(model.hubName?.description ?? model.path)),
          ("chat_template", model.chatTemplateName),
          ("precision", model.precisionName),
          ("resolution", model.resolution == .original ? nil : model.resolution),
        ])
      }
    }
    if endpoint.isHuman { return endpoint.url }
    let options = withoutTexts(endpoint.options)
    let key: String? =
      switch endpoint.key {
      case .environment(let name): quoted("env:" + name)
      case .file(let path): quoted("file:" + path)
      case nil: nil
      }
    return mapping([
      ("endpoint", quoted(endpoint.redactedURL)), ("model", quoted(endpoint.model)),
      ("api_key", key),
      ("extra_body", options == "{}" ? nil : options), ("max_concurrency", endpoint.requestsMax),
      ("resolution", endpoint.imageSide?.description ?? "original"),
      ("price", endpoint.price.map { "{ input: \($0.input), output: \($0.output) }" }),
    ])
  }

  private func text(of task: TaskSettings) -> String {
    let descriptions: Members = task.descriptions.sorted(by: <).map { (quoted($0), quoted($1)) }
    return mapping([
      ("prompt", quoted(task.definition.prompt)),
      ("choices", task.definition.choices.map { list($0.names) }),
      ("schema", task.schemaFile.map(quoted)), ("labels", list(task.labels)),
      ("descriptions", descriptions.isEmpty ? nil : mapping(descriptions)),
      ("max_teacher_requests", task.maxTeacherRequests),
      ("target", task.target),
      ("group_by", task.grouping.rawValue), ("calibration", task.calibrates),
      ("resolution", task.resolution), ("teacher_resolution", task.teacherResolution),
      ("pixel_range", task.imageOptions.pixelRange), ("alpha", task.imageOptions.alpha?.rawValue),
      ("allow_blank_images", task.imageOptions.allowsBlankImages ? true : nil),
    ])
  }

  private var dataText: String {
    let unpinned: Members = [
      ("instructions_per_image", reading.instructionsPerImage),
      ("max_invalid_fraction", reading.badRecords),
      ("image_roots", reading.imageRoots.isEmpty ? nil : list(reading.imageRoots)),
    ]
    return mapping(dataMembers(writingPaths: quoted) + unpinned)
  }

  private var methodText: String {
    mapping(task == nil ? methodMembers + competitiveMembers : methodMembers)
  }
}

extension EndpointSettings {
  /// The URL without its secrets. A reference such as `env:NAME` has none.
  fileprivate var redactedURL: String {
    let isReference = KeySource(written: url) != nil
    return isReference ? url : RedactedURL(url).description
  }
}

extension Timing {
  var members: Members {
    [
      ("heartbeat", heartbeatEvery.written), ("suspect_after", suspectAfter.written),
      ("gone_after", goneAfter.written), ("lease", leaseDuration.written),
      ("first_step", firstStepPatience.written),
    ]
  }
}

/// A JSON object without the members that are or contain strings.
private func withoutTexts(_ object: String) -> String {
  let commonValues = [
    "none", "minimal", "low", "medium", "high", "auto", "default", "flex", "priority", "enabled",
    "disabled",
  ]
  func kept(_ value: Any) -> Any? {
    switch value {
    // Values such as `minimal` or `flex` are no keys.
    case let text as String: return commonValues.contains(text) ? text : nil
    case let list as [Any]:
      let items = list.compactMap(kept)
      return items.count == list.count ? items : nil
    case let members as [String: Any]: return members.compactMapValues(kept)
    case _: return value
    }
  }
  guard let read = try? JSONSerialization.jsonObject(with: Data(object.utf8)),
    let rest = kept(read),
    let written = try? JSONSerialization.data(
      withJSONObject: rest, options: [.sortedKeys, .withoutEscapingSlashes])
  else { return "{}" }
  return String(decoding: written, as: UTF8.self)
}

/// A mapping on one line, without the keys that have no value.
func mapping(_ members: Members) -> String {
  let written = members.compactMap { key, value in value.map { "\(key): \($0)" } }
  return "{ " + written.joined(separator: ", ") + " }"
}

/// A mapping with one key on each line, indented.
func block(_ members: Members) -> String {
  members.map { "  \($0.key): \($0.value?.description ?? "")" }.joined(separator: "\n")
}

private func list(_ texts: [String]) -> String {
  "[" + texts.map(quoted).joined(separator: ", ") + "]"
}

/// Quotes a string. A JSON string is also valid YAML.
private func quoted(_ text: String) -> String {
  let encoder = JSONEncoder()
  encoder.outputFormatting = .withoutEscapingSlashes
  let json = (try? encoder.encode(text)).map { String(decoding: $0, as: UTF8.self) } ?? "\"\""
  // JSON has these as they are, but YAML forbids them or takes them for line breaks.
  return json.unicodeScalars.map { scalar in
    switch scalar.value {
    case 0x7F...0x9F, 0x2028, 0x2029, 0xFFFE, 0xFFFF: String(format: "\\u%04X", scalar.value)
    default: String(scalar)
    }
  }.joined()
}
