public import ComdChat
public import ComdMessages

/// How the model of each role is prompted.
public struct Roles: Hashable, Codable, Sendable {
  public var teacher: RoleSettings
  public var judge: RoleSettings
  public var augmentor: RoleSettings
  public var student: RoleSettings

  public init(_ settings: (ModelRole) -> RoleSettings) {
    teacher = settings(.teacher)
    judge = settings(.judge)
    augmentor = settings(.augmentor)
    student = settings(.student)
  }

  public subscript(role: ModelRole) -> RoleSettings {
    switch role {
    case .teacher: teacher
    case .judge: judge
    case .augmentor: augmentor
    case .student: student
    }
  }
}

public struct RoleSettings: Hashable, Codable, Sendable {
  public var template: ChatTemplate
  public var precision: Precision
  /// The seed follows from `Method.seed` and the job.
  public var sampling: RoleSampling
  /// The least token limit of a request, which leaves a model room to reason before a short reply.
  public var reasoningTokens = 0
  /// Whether new instructions are requested with a JSON schema: see `ReplyForm.instructions`.
  public var usesStructuredOutput = false

  public init(_ template: ChatTemplate, _ precision: Precision = .f32, sampling: RoleSampling) {
    self.template = template
    self.precision = precision
    self.sampling = sampling
  }
}

/// Sampling parameters of one role.
public struct RoleSampling: Hashable, Codable, Sendable {
  public var temperature: Double
  public var topP: Double
  public var maxTokens: Int
  public init(temperature: Double, topP: Double = 1, maxTokens: Int) {
    self.temperature = temperature
    self.topP = topP
    self.maxTokens = maxTokens
  }
}
