public import ComdChat
public import ComdClients
public import ComdMessages

/// The settings of the model of one role: `models.teacher` and so on.
public struct ModelKeys: Sendable {
  /// The short form, `teacher: NAME`. It stands for one of the keys `path`, `endpoint` and
  /// `encoder`, and a flag that sets it replaces the file's whole model.
  public let name: Setting<String>
  public let path: Setting<String>
  public let chatTemplate: Setting<ChatTemplate?>
  public let precision: Setting<Precision?>
  public let resolution: Setting<TaskSettings.Resolution>

  init(_ role: ModelRole) {
    let section = "models.\(role.rawValue)"
    let isStudent = role == .student
    let run = Scope.runs(with: role)
    let hasWeights = run + [.local(role)] + (isStudent ? [.fineTuning] : [])
    let isAsked = Scope.asking(role)
    let isLoaded = isAsked + [.notExternal(role)]

    name = Setting(
      section, .modelName, in: Member(get: { _ in nil }, set: { _, _ in }), for: run,
      needs: isAsked,
      flag: Self.nameFlags[role], pin: .notPinned, help: Self.help(of: role))
    path = Setting(
      section + ".path", .model, in: .path(of: role), for: hasWeights, needs: isAsked,
      default: isStudent ? .constant(TaskSettings.defaultStudent) : .unset, pin: .effect,
      help: """
        A Hugging Face folder, or a Hub model ID (OWNER/NAME@REVISION). A GGUF file sees images \
        only if `comd model convert` has written it.
        """)
    chatTemplate = Setting(
      section + ".chat_template", ValueType.chatTemplate.or(ChatTemplate.ownName),
      in: .chatTemplate(of: role), for: hasWeights, needs: isLoaded,
      pin: .text { $0.model(of: role)?.chatTemplate.name },
      help: """
        The model's own template, or a built-in one. A model without a template falls back to \
        chatml if it has those special tokens, and otherwise to vicuna_v1 (a student to \
        vicuna_v1_stop).
        """)
    precision = Setting(
      section + ".precision",
      ValueType.precision(isTrained: isStudent).or(ModelSettings.defaultPrecisionName),
      in: .precision(of: role), for: run + [.local(role)], needs: isLoaded,
      pin: .text { $0.model(of: role)?.precision.rawValue },
      help: """
        With auto, it is the fastest precision of about equal accuracy on the coordinator's CPU. A \
        run keeps its first choice. See docs/\(isStudent ? "training" : "models").md.
        """)

    switch role {
    case .student:
      resolution = Setting(
        section + ".resolution", .studentResolution, in: .member(\.models.student.resolution),
        needs: isLoaded,
        default: .constant(.auto), paper: .original,
        flag: SettingFlag("resolution", "pixels", in: .student),
        help: """
          The longer side of the student's images, or `original`. With auto, comd measures which \
          resolution the student needs. With \(key: "task.prompt"), 512:padded pads the images \
          instead of stretching them, and 1024:trimmed crops their blank margins.
          """)
    case .teacher:
      resolution = Setting(
        section + ".resolution", .resolution, in: .resolution(of: role), for: [.modelAsTeacher],
        needs: isLoaded,
        default: .teacherResolution,
        flag: SettingFlag("teacher-resolution", "pixels", in: .endpoint),
        help: Self.resolutionHelp)
    case .judge, .augmentor:
      resolution = Setting(
        section + ".resolution", .resolution, in: .resolution(of: role),
        for: run + [.endpoint(role)], needs: isAsked, default: .constant(.auto),
        help: Self.resolutionHelp)
    }
  }

  /// The key of the short form that stands for a key; nil for any other key.
  static func shorthand(for key: String) -> String? {
    key.wholeMatch(of: longForm).map { String($0.1) }
  }

  private static let longForm = SharedRegex(/(models\.\w+)\.(?:path|endpoint|encoder)/)

  private static let nameFlags: [ModelRole: SettingFlag] = [
    .teacher: SettingFlag("teacher", in: .inputs), .student: SettingFlag("student", in: .student),
  ]

  private static let resolutionHelp: SettingsMessage = """
    Downscale this model's images to at most this many pixels on the longer side, or keep the \
    `original` size. With auto, that is 512 if the answers are classes, and otherwise 1024.
    """

  private static func help(of role: ModelRole) -> SettingsMessage {
    switch role {
    case .teacher:
      """
      The teacher: a model folder, Hub model ID or OpenAI-compatible URL. With `human`, you choose \
      the classes yourself, in the browser.
      """
    case .student:
      """
      The student: a model folder or Hub model ID. A vision encoder, which may be \
      written MODEL:PIXELS:LAYERS, becomes a classifier. The default is `auto`: if the answers are \
      classes, comd compares several classifiers; otherwise it takes \(TaskSettings.defaultStudent).
      """
    case .judge: "The model that scores answers, if it is not the teacher."
    case .augmentor: "The model that writes new instructions, if it is not the teacher."
    }
  }
}

/// The settings of a model at an OpenAI-compatible endpoint. Those of the teacher have flags.
public struct EndpointKeys: Sendable {
  public let url: Setting<String>
  public let apiKey: Setting<KeySource>
  public let servedModel: Setting<String>
  public let price: Setting<TokenPrice>
  public let extraBody: Setting<String>
  public let maxConcurrency: Setting<Int>

  init(_ role: ModelRole) {
    let section = "models.\(role.rawValue)"
    let scopes = Scope.runs(with: role) + [.endpoint(role)]
    let isAsked = Scope.asking(role)
    func flag(_ name: String, _ valueName: String) -> SettingFlag? {
      role == .teacher ? SettingFlag("teacher-" + name, valueName, in: .endpoint) : nil
    }

    url = Setting(
      section + ".endpoint", .serverURL,
      in: Member(get: { $0.endpoints[role]?.url }, set: { $0.endpoints[role]?.url = $1 }),
      for: Scope.runs(with: role), needs: isAsked, pin: .effect,
      secret: EndpointSettings.withoutSecrets(url:),
      help: "The URL of an OpenAI-compatible endpoint, instead of a path. See docs/endpoints.md.")
    apiKey = Setting(
      section + ".api_key", .keySource, in: .optional(\.[endpointOf: role].key), for: scopes,
      needs: isAsked,
      flag: flag("api-key", "source"), pin: .notPinned,
      help: "The endpoint's API key, as env:NAME or file:PATH.")
    servedModel = Setting(
      section + ".model", .text, in: .member(\.[endpointOf: role].model), for: scopes,
      needs: isAsked,
      default: role == .teacher ? .servedModel : .unset, flag: flag("model", "name"), pin: .effect,
      help: "The model's name at the endpoint.")
    price = Setting(
      section + ".price", .price, in: .optional(\.[endpointOf: role].price), for: scopes,
      needs: isAsked,
      flag: flag("price", "in,out"), pin: .notPinned,
      help: "The endpoint's prices for a million input and output tokens.")
    extraBody = Setting(
      section + ".extra_body", .jsonObject, in: .member(\.[endpointOf: role].options), for: scopes,
      needs: isAsked,
      flag: flag("extra-body", "json"), pin: .effect,
      secret: EndpointSettings.withoutStrings(json:),
      help: #"Extra fields for each request, such as '{"service_tier": "flex"}'; null removes one."#
    )
    maxConcurrency = Setting(
      section + ".max_concurrency", .integer(1...4_096),
      in: .member(\.[endpointOf: role].requestsMax), for: scopes, needs: isAsked, pin: .notPinned,
      help: "The maximum number of concurrent requests.")
  }
}

extension Scope {
  /// A task has neither a judge nor an augmentor.
  fileprivate static func runs(with role: ModelRole) -> [Scope] {
    role == .teacher || role == .student ? [] : [.instructions]
  }

  /// The runs that may send requests to the model of a role.
  fileprivate static func asking(_ role: ModelRole) -> [Scope] {
    switch role {
    case .teacher, .student: []
    case .judge: [.judge]
    case .augmentor: [.augmentor]
    }
  }
}
