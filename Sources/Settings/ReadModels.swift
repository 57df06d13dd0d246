import ComdChatTemplates
import ComdDistillation
import ComdDomain
import ComdTasks
import Foundation
import ComdLocations
import Yams

/// Reads `models` into the settings, whose task has been read.
///
/// - Returns: false, with the settings unchanged, if the teacher or the student is invalid.
func readModels(
  _ section: Section, _ places: PathResolver, isTask: Bool, into settings: inout RunSettings
) -> Bool {
  var endpoints: [ModelRole: EndpointSettings] = [:]
  var classifier: ClassifierSettings?
  func model(_ role: ModelRole, required: Bool = false) -> ModelSettings? {
    if !required, section.entry(role.rawValue) == nil { return nil }
    if role == .teacher, section.written(role.rawValue) == EndpointSettings.human.url {
      if settings.task?.definition.heads == nil {
        section.note(
          .conflict("a person can only teach a task whose answers are classes"), "teacher")
      }
      endpoints[role] = .human
      return .endpoint
    }
    return section.section(role.rawValue, required: required) { model in
      if role == .student, model.entry("encoder") != nil {
        classifier = readClassifier(model, places)
        return readPrecision(model, of: .student(path: ""), role)
      }
      if model.entry("endpoint") == nil {
        var local = readModel(model, places, role)
        let hasResolution = !isTask && [.teacher, .student].contains(role)
        if hasResolution, let resolution = model.value("resolution", .resolution) {
          local?.resolution = resolution
        }
        return local
      }
      endpoints[role] = readEndpoint(model, places, settings.task)
      return .endpoint
    }
  }
  let teacher = model(.teacher, required: true)
  var student = model(.student, required: !isTask)
  if isTask, section.entry("student") == nil {
    student = .student(path: TaskSettings.defaultStudent)
    student?.hubName = HubName(TaskSettings.defaultStudent) { _ in false }
  }
  // A task has neither a judge nor an augmentor, so `Section.close` reports those keys.
  let judge = isTask ? nil : model(.judge)
  let augmentor = isTask ? nil : model(.augmentor)
  if endpoints[.student] != nil {
    section.note(
      .conflict("the student cannot be an endpoint: set `path` to a model folder or a GGUF file"),
      "student")
  }
  guard let teacher, let student else { return false }
  settings.models = ModelsSettings(teacher: teacher, student: student)
  settings.judge = judge
  settings.augmentor = augmentor
  settings.endpoints = endpoints
  settings.classifier = classifier
  return true
}

/// Reads a local model; nil if its path is missing or invalid.
private func readModel(
  _ section: Section, _ places: PathResolver, _ role: ModelRole
) -> ModelSettings? {
  let hubName = section.written("path").flatMap { written in
    HubName(written) { FileManager.default.fileExists(atPath: places.resolved($0)) }
  }
  let path = hubName?.description ?? places.path(section, "path", required: true)
  // Without a path, the other keys are still read, so that their problems are reported too.
  var model: ModelSettings =
    role == .student ? .student(path: path ?? "") : .teacher(path: path ?? "")
  model.hubName = hubName
  if section.written("chat_template") != ChatTemplate.ownName,
    let named = section.value("chat_template", .chatTemplate)
  {
    model.chatTemplate = named
    model.usesOwnTemplate = false
  }
  model = readPrecision(section, of: model, role)
  return path == nil ? nil : model
}

private func readPrecision(_ section: Section, of model: ModelSettings, _ role: ModelRole)
  -> ModelSettings
{
  var model = model
  if section.written("precision") != ModelSettings.defaultPrecisionName,
    let named = section.value("precision", .precision(isTrained: role == .student))
  {
    model.precision = named
    model.usesDefaultPrecision = false
  }
  return model
}

private func readEndpoint(_ section: Section, _ places: PathResolver, _ task: TaskSettings?)
  -> EndpointSettings?
{
  let url = section.required("endpoint", .serverURL)
  let name = section.required("model", .text)
  var endpoint = EndpointSettings(url: url ?? "", model: name ?? "")
  if case .file(let path) = KeySource(written: endpoint.url) {
    endpoint.url = "file:" + places.resolved(path)
  }
  if let key = section.value("api_key", .keySource) {
    endpoint.key = key
    if case .file(let path) = key { endpoint.key = .file(places.resolved(path)) }
  }
  if let options = section.jsonObject("extra_body") { endpoint.options = options }
  section.take("max_concurrency", .integer(1...4096), into: &endpoint.requestsMax)
  let resolution = section.value("resolution", .resolution) ?? task?.teacherResolution ?? .auto
  endpoint.imageSide = resolution.teacherSide(for: task?.definition)
  if section.entry("price") != nil {
    endpoint.price = section.section("price") { price -> TokenPrice? in
      let input = price.required("input", .number(0...1e9))
      let output = price.required("output", .number(0...1e9))
      guard let input, let output else { return nil }
      return TokenPrice(input: input, output: output)
    }
  }
  return url == nil || name == nil ? nil : endpoint
}

extension ValueParser<String> {
  fileprivate static let serverURL = ValueParser(
    allowed: "the address before /chat/completions, like http://HOST:8000/v1; for one with a "
      + "password, env:NAME or file:PATH"
  ) { text in
    let isPlain = EndpointSettings.isHTTP(text) && RedactedURL(text).login == nil
    return isPlain || KeySource(written: text) != nil ? text : nil
  } redacted: {
    RedactedURL($0).description
  }
}

extension ValueParser<KeySource> {
  /// An API key written into the config would end up in the run's manifest.
  fileprivate static let keySource = ValueParser(
    allowed: "env:NAME or file:PATH; do not put the API key itself in the config",
    read: { KeySource(written: $0) }, redacted: { _ in "…" })
}

extension Section {
  /// The mapping under a key as a JSON object with sorted keys.
  fileprivate func jsonObject(_ key: String) -> String? {
    guard let entry = entry(key) else { return nil }
    let object = json(entry.node)
    guard object is [String: Any],
      let data = try? JSONSerialization.data(
        withJSONObject: object, options: [.sortedKeys, .withoutEscapingSlashes])
    else {
      refuse(entry, allowed: "a mapping, as it is sent to the server")
      return nil
    }
    return String(decoding: data, as: UTF8.self)
  }
}

private func json(_ node: Node) -> Any {
  switch node {
  case .mapping(let mapping):
    return Dictionary(
      mapping.map { ($0.key.scalar?.string ?? "", json($0.value)) }, uniquingKeysWith: { $1 })
  case .sequence(let items): return items.map(json)
  case .scalar(let scalar):
    if scalar.style != .plain { return scalar.string }
    if node.null != nil { return NSNull() }
    if let flag = node.bool { return flag }
    if let integer = node.int { return integer }
    return node.float.map { $0 as Any } ?? scalar.string
  case .alias: return NSNull()
  }
}
