import Distillation
import Domain
import Foundation

extension ClusterSettings {
  /// These settings as the text of a file that can be given to others.
  ///
  /// It is written anew from what was read, so it has no comments. What may have a key is left out,
  /// and named at the top: commands, texts that are sent to a server, and parts of its address.
  /// Where the coordinator listens is left to the defaults. Paths are absolute.
  public var redacted: String {
    var omitted: [String] = []
    if engine?.serve != nil { omitted.append("engine.serve") }
    if engine?.train != nil { omitted.append("engine.train") }
    if case .spacy = nounPhrases { omitted.append("noun_phrases.spacy") }
    let models = ModelRole.allCases.compactMap { role in
      text(of: role, &omitted).map { "  \(role.rawValue): \($0)" }
    }
    let evaluations = evaluate.map { set in
      "  - "
        + mapping([
          ("name", set.name.rawValue), ("path", quoted(set.path)), ("limit", set.limit),
          ("temperature", set.temperature),
        ])
    }
    var lines = ["run: \(run)", "models:"] + models
    lines += ["data: " + dataText, "method: " + methodText]
    lines.append(
      "tokens_max: "
        + mapping([
          ("answer", maxTokens.answer), ("judge", maxTokens.judge),
          ("instruction", maxTokens.instruction),
        ]))
    lines += ["pretrain:", text(of: pretrain), "tune:", text(of: finetune)]
    if let adapters = finetune.adapters {
      let targets = adapters.orderedTargets.map(\.rawValue).joined(separator: ", ")
      lines.append(
        "  lora: "
          + mapping([
            ("rank", adapters.rank), ("alpha", adapters.alpha), ("targets", "[\(targets)]"),
          ]))
    }
    if let prompts { lines.append("prompts: \(quoted(prompts))") }
    if let budget { lines.append("budget: \(budget)") }
    lines.append("verify: \(verify * 100) %")
    lines.append("timing: " + timingText)
    lines += evaluations.isEmpty ? [] : ["evaluate:"] + evaluations
    let note =
      omitted.isEmpty
      ? [] : ["# Left out, because there may be keys in it: " + omitted.joined(separator: ", ")]
    return (note + lines).joined(separator: "\n") + "\n"
  }

  private func text(of role: ModelRole, _ omitted: inout [String]) -> String? {
    guard let endpoint = endpoints[role] else {
      return model(of: role).map { model in
        mapping([
          ("path", quoted(model.hubName?.description ?? model.path)),
          ("conversation", model.chatTemplateName),
          ("precision", model.precision.rawValue),
        ])
      }
    }
    let place = "models.\(role.rawValue)"
    let url = endpoint.urlWithoutKeys
    if url != endpoint.url { omitted.append("\(place).endpoint, in part") }
    let options = withoutTexts(endpoint.options)
    if options != endpoint.options { omitted.append("\(place).options, its texts") }
    let key: String? =
      switch endpoint.key {
      case .environment(let name): quoted("env:" + name)
      case .file(let path): quoted("file:" + path)
      case nil: nil
      }
    return mapping([
      ("endpoint", quoted(url)), ("model", quoted(endpoint.model)), ("key", key),
      ("options", options == "{}" ? nil : options), ("requests_max", endpoint.requestsMax),
      ("price", endpoint.price.map { "{ input: \($0.input), output: \($0.output) }" }),
    ])
  }

  private var dataText: String {
    let roots = reading.imageRoots.map(quoted).joined(separator: ", ")
    return mapping([
      ("instructions", quoted(data.instructions)), ("images", quoted(data.images)),
      ("captions", data.captions.map(quoted)), ("conversations", data.conversations.map(quoted)),
      ("instructions_limit", data.instructionsLimit), ("captions_limit", data.captionsLimit),
      ("held_out", data.validation), ("questions_each", reading.instructionsPerImage),
      ("bad_records", reading.badRecords),
      ("encoding", reading.encoding.rawValue),
      ("picture_roots", roots.isEmpty ? nil : "[\(roots)]"),
    ])
  }

  private var methodText: String {
    mapping([
      ("iterations", method.iterations), ("threshold", method.threshold),
      ("new_questions", method.minNewInstructions), ("rouge_l_max", method.rougeLMax),
      ("temperature", method.temperature),
      ("scores", scores.rawValue), ("taught", trainOn.rawValue), ("samples", samples.rawValue),
      ("pictures", images.rawValue), ("judge_attempts", method.judgeAttempts),
      ("seed", method.seed),
      ("turns_max", method.turnsMax),
      ("instruction_characters_max", method.instructionCharactersMax),
    ])
  }

  private var timingText: String {
    mapping([
      ("heartbeat", timing.heartbeat.written), ("suspect_after", timing.suspectAfter.written),
      ("gone_after", timing.goneAfter.written), ("lease", timing.lease.written),
      ("first_step", timing.firstStep.written),
    ])
  }
}

extension EndpointSettings {
  /// The address without its query, and without long parts of its path: some services have the key
  /// there.
  fileprivate var urlWithoutKeys: String {
    guard var parts = URLComponents(string: url) else { return "" }
    (parts.query, parts.fragment) = (nil, nil)
    parts.path = parts.path.split(separator: "/", omittingEmptySubsequences: false)
      .map { $0.count < 16 ? $0 : "KEY" }.joined(separator: "/")
    return parts.string ?? ""
  }
}

/// A JSON object without its members that are texts or have some.
private func withoutTexts(_ object: String) -> String {
  func kept(_ value: Any) -> Any? {
    switch value {
    case is String: return nil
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
private func mapping(_ members: [(key: String, value: Any?)]) -> String {
  let written = members.compactMap { key, value in value.map { "\(key): \($0)" } }
  return "{ " + written.joined(separator: ", ") + " }"
}

/// A text in quotes. JSON's are YAML's, too.
private func quoted(_ text: String) -> String {
  let encoder = JSONEncoder()
  encoder.outputFormatting = .withoutEscapingSlashes
  return (try? encoder.encode(text)).map { String(decoding: $0, as: UTF8.self) } ?? "\"\""
}
