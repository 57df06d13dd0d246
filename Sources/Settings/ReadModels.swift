import ChatTemplates
import Distillation
import Domain
import Foundation
import Locations
import Yams

/// Reads `models` into the settings, whose task has been read.
///
/// - Returns: false, with the settings unchanged, if the teacher or the student is invalid.
func readModels(
  _ section: Section, _ places: PathResolver, isTask: Bool, into settings: inout ClusterSettings
) -> Bool {
  var endpoints: [ModelRole: EndpointSettings] = [:]
  var classifier: ClassifierSettings?
  func model(_ role: ModelRole, required: Bool = false) -> ModelSettings? {
    if !required, section.entry(role.rawValue) == nil { return nil }
    return section.section(role.rawValue, required: required) { model in
      if role == .student, model.entry("encoder") != nil {
        classifier = readClassifier(model, places)
        return readPrecision(model, of: .student(path: ""), role)
      }
      if model.entry("endpoint") == nil { return readModel(model, places, role) }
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
  // `close` reports them in a task, which has neither.
  let judge = isTask ? nil : model(.judge)
  let augmentor = isTask ? nil : model(.augmentor)
  if endpoints[.student] != nil {
    section.note(
      .conflict("the student cannot be an endpoint: set `path` to a model folder or a GGUF file"),
      "student")
  }
  guard let teacher, let student else { return false }
  settings.models = ModelsSettings(teacher: teacher, student: student)
  (settings.judge, settings.augmentor) = (judge, augmentor)
  (settings.endpoints, settings.classifier) = (endpoints, classifier)
  return true
}

/// A Hub ID, or the path of a file or folder; empty if it is missing.
private func readModelPath(_ section: Section, _ key: String, _ places: PathResolver) -> (
  path: String, hubName: HubName?
) {
  let hubName = section.written(key).flatMap {
    HubName($0) { FileManager.default.fileExists(atPath: places.resolved($0)) }
  }
  return (hubName?.description ?? places.path(section, key, required: true) ?? "", hubName)
}

/// - Parameter section: `pretrain`.
func readEncoderDistillation(_ section: Section, _ places: PathResolver, _ data: DataSettings?)
  -> EncoderDistillationSettings?
{
  let key = "encoder_teacher"
  guard section.entry(key) != nil else { return nil }
  if data?.hasTextForPretraining == true {
    let problem = "pretraining uses either an encoder_teacher, or captions or conversations"
    section.note(.conflict(problem + "; remove one"), key)
  }
  let (path, hubName) = readModelPath(section, key, places)
  var settings = EncoderDistillationSettings(teacher: .teacher(path: path))
  settings.teacher.hubName = hubName
  section.take("max_images", .integer(1...1_000_000_000), into: &settings.maxImages)
  return settings
}

private func readModel(
  _ section: Section, _ places: PathResolver, _ role: ModelRole
) -> ModelSettings? {
  let (path, hubName) = readModelPath(section, "path", places)
  var model: ModelSettings = role == .student ? .student(path: path) : .teacher(path: path)
  model.hubName = hubName
  if section.written("chat_template") != ChatTemplate.ownName,
    let named = section.value("chat_template", .conversation)
  {
    (model.chatTemplate, model.usesOwnTemplate) = (named, false)
  }
  model = readPrecision(section, of: model, role)
  return path.isEmpty ? nil : model
}

private func readPrecision(_ section: Section, of model: ModelSettings, _ role: ModelRole)
  -> ModelSettings
{
  var model = model
  if section.written("precision") != ModelSettings.defaultPrecisionName,
    let named = section.value("precision", .precision(isTrained: role == .student))
  {
    (model.precision, model.usesDefaultPrecision) = (named, false)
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
    endpoint.price = section.section("price") { price in
      let input = price.required("input", .number(0...1e9))
      let output = price.required("output", .number(0...1e9))
      return input.flatMap { input in output.map { TokenPrice(input: input, output: $0) } }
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
