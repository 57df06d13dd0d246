import ComdBasics
public import ComdSettings
package import ComdTaskRules

/// The settings that a run is given. Every other setting has its default.
///
/// Each declaration of `SettingsTable` is an option, which is nil until it is set:
///
///     var options = RunOptions(teacher: Teacher("http://gpu-box:8000/v1"), images: "photos")
///     options.maxTeacherRequests = 500
///     options[\.finetune.batchSize] = 8
///
/// Values are validated when the run is created. Relative paths start at the working directory.
@dynamicMemberLookup
public struct RunOptions: Hashable, Sendable {
  /// What a caller other than `comd run` changes about the defaults.
  package struct Defaults: Hashable, Sendable {
    var maxTeacherRequests: Int?
    /// Gives a classifier this many iterations, with selection by margin.
    var classifierIterations: Int?
    /// Whether `comd run --config` can resume the run.
    var resumesFromConfig = true
    /// False for a folder that is deleted afterward.
    package var announcesSaving = true
    /// False if the workers are on other machines, so that this one need not have their device.
    package var hasLocalWorkers = true
    /// The number of local workers, if the user has chosen it.
    package var workers: Int?
  }

  package var given = GivenSettings()
  package var defaults = Defaults()

  package init() {}

  /// - Parameters:
  ///   - images: a folder; its subfolders are included.
  ///   - prompt: what is asked about every image. Without it, the student learns to follow
  ///     open-ended instructions.
  public init(teacher: Teacher, images: String, prompt: String? = nil, choices: [String]? = nil) {
    self.teacher = teacher
    self[\.images] = images
    self[\.prompt] = prompt
    self[\.choices] = choices
  }

  /// The options that a config file sets. Changing one afterward overrides the file.
  ///
  /// - Throws: `invalidSettings` if the file cannot be read, or is not YAML.
  public init(config file: String) throws(ComdError) {
    do {
      given = try GivenSettings(file: file)
    } catch {
      throw .invalidSettings(error)
    }
  }

  public subscript<Value>(setting: KeyPath<SettingsTable, Setting<Value>>) -> Value? {
    get { given[SettingsTable.shared[keyPath: setting]] }
    set { given[SettingsTable.shared[keyPath: setting]] = newValue }
  }

  public subscript<Value>(dynamicMember setting: KeyPath<SettingsTable, Setting<Value>>) -> Value? {
    get { self[setting] }
    set { self[setting] = newValue }
  }

  /// Sets any key of a config file, as `--set` does. A list or a mapping is written as in YAML.
  public mutating func set(_ key: String, to value: String) { given.set(key, to: value) }

  /// A model folder, GGUF file or Hub model ID. A vision encoder, also as `MODEL:PIXELS:LAYERS`,
  /// becomes a classifier. The default is `auto`: a classifier if the answers are classes, and
  /// otherwise SmolVLM-256M.
  public var student: String? {
    get { self[\.student.name] ?? self[\.student.path] }
    set { self[\.student.name] = newValue }
  }

  /// Another model replaces all that a config file says about the teacher.
  public var teacher: Teacher {
    get {
      var teacher = Teacher(
        self[\.teacher.name] ?? self[\.teacherEndpoint.url] ?? self[\.teacher.path] ?? "",
        servedModel: self[\.teacherEndpoint.servedModel], apiKey: self[\.teacherEndpoint.apiKey],
        price: self[\.teacherEndpoint.price])
      teacher.budget = self[\.budget]
      teacher.extraBody = self[\.teacherEndpoint.extraBody]
      teacher.resolution = self[\.teacher.resolution]
      return teacher
    }
    set {
      if newValue.model != teacher.model { self[\.teacher.name] = newValue.model }
      change(\.teacherEndpoint.servedModel, to: newValue.servedModel)
      change(\.teacherEndpoint.apiKey, to: newValue.apiKey)
      change(\.teacherEndpoint.price, to: newValue.price)
      change(\.teacherEndpoint.extraBody, to: newValue.extraBody)
      change(\.teacher.resolution, to: newValue.resolution)
      change(\.budget, to: newValue.budget)
    }
  }

  /// A config file's value stays one, unless it is changed.
  private mutating func change<Value>(
    _ setting: KeyPath<SettingsTable, Setting<Value>>, to value: Value?
  ) {
    if self[setting] != value { self[setting] = value }
  }
}

extension ImageTask {
  /// The task that the options of a prediction describe; nil without a prompt.
  package init?(prompt: String?, choices: [String]?, schema: String?, maxTokens: Int?) throws {
    guard let prompt else {
      if choices == nil, schema == nil { return nil }
      throw ComdError.invalidInput("--choices and --schema need a --prompt")
    }
    if choices != nil, schema != nil {
      throw ComdError.invalidInput("pass --choices or --schema, not both")
    }
    do {
      var answer = AnswerType.text
      if let choices { answer = .choice(try Choices(choices)) }
      if let schema { answer = try AnswerType(schemaFile: schema) }
      self.init(prompt: prompt, answer: answer, maxTokens: maxTokens ?? Self.defaultMaxTokens)
    } catch {
      throw ComdError.invalidInput("\(schema ?? "--choices"): \(error)")
    }
  }
}
