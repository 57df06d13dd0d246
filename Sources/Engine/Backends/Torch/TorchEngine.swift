public import ComdBasics
import ComdPlatform
import ComdTransformer
import Foundation

/// The PyTorch engine on one device: a Python child process, which holds one model at a time.
///
/// The child starts with the first call, and loads whichever model a call needs. It has no state
/// that this process lacks, so if it crashes or hangs, a new one repeats the call, once.
///
/// Calls block, and those from several threads take turns.
public final class TorchEngine: Sendable {
  /// What a child says about its environment.
  public struct Environment: Decodable, Sendable {
    /// By the name of the Python package.
    public var versions: [String: String]
    /// The number of visible devices of this device's type.
    public var deviceCount: Int

    /// The versions that decide the names and the order of a model's parameters.
    public var modelVersions: String {
      ["transformers", "peft"].map { "\($0)-\(versions[$0] ?? "")" }.joined(separator: "+")
    }
  }

  /// A child, and the model that it holds.
  struct Session: Sendable {
    let child: TorchChild
    let environment: Environment
    var loaded: LoadedModel?
  }

  /// What the program says whenever it uses this engine.
  public static let experimentalNotice =
    "the PyTorch engine is experimental: it has been tested on CPUs and a simulated device, but on "
    + "no GPU"

  /// The environment variable with the seconds for which a call may show no progress.
  static let timeoutVariable = "COMD_DEVICE_TIMEOUT"
  private static let defaultTimeout = Duration.seconds(300)
  /// Python's imports and a model's weights may come from a slow network file system.
  private static let minimumLoadingTimeout = Duration.seconds(1800)
  private static let noticesMax = 100

  public let device: Device
  let timeout: Duration
  private let threads: Int
  private let variables: [String: String]
  private let onNotice: @Sendable (String) -> Void
  /// Held during a call.
  private let session = Mutex<Session?>(nil)
  /// Lets `close` reach the child during a call.
  private let lifetime = Mutex<(child: TorchChild?, isClosed: Bool)>((nil, false))
  private let givenNotices = Mutex<Set<String>>([])

  private var loadingTimeout: Duration { max(timeout, Self.minimumLoadingTimeout) }

  /// - Parameters:
  ///   - variables: the child's environment, which should have no secrets.
  ///   - onNotice: called once with each warning, such as a smaller micro-batch.
  /// - Throws: `TorchError` if `COMD_DEVICE_TIMEOUT` is invalid.
  public init(
    on device: Device, threads: Int, variables: [String: String],
    onNotice: @escaping @Sendable (String) -> Void
  ) throws {
    precondition(device.usesTorch, "\(device) is the native engine")
    self.device = device
    self.threads = threads
    self.variables = variables
    self.onNotice = onNotice
    guard let text = variables[Self.timeoutVariable] else {
      timeout = Self.defaultTimeout
      return
    }
    guard let seconds = Int(text), (1...1_000_000).contains(seconds) else {
      throw TorchError(.setup, "\(Self.timeoutVariable) takes a number of seconds, not '\(text)'")
    }
    timeout = .seconds(seconds)
  }

  /// Starts the child, which checks its packages and its device.
  ///
  /// - Throws: `TorchError`, as do all calls.
  public func environment() throws -> Environment { try withSession { $0.environment } }

  /// Checks that a model is supported. This needs no weights.
  public func checkSupport(ofModelAt folder: String) throws {
    try withSession { session in
      let _: Nothing = try session.child.call("check", ["folder": folder], timeout: loadingTimeout)
    }
  }

  /// Checks that a model can be trained on this device, and returns a report of several lines.
  public func selfTest(_ model: TorchModel) throws -> String {
    try withSession { session in
      session.loaded = nil
      let arguments = ["folder": model.folder, "precision": model.precision.rawValue]
      let reply: [String: String] = try session.child.call(
        "self_test", arguments, timeout: loadingTimeout)
      return reply["report"] ?? ""
    }
  }

  /// Writes the weights of a model, with its adapter merged into them, and its config.
  public func merge(_ model: TorchModel, into folder: String) throws {
    try withSession { session in
      session.loaded = nil
      let arguments = [
        "folder": model.folder, "precision": model.precision.rawValue, "out": folder,
      ]
      let _: Nothing = try session.child.call("merge", arguments, timeout: loadingTimeout)
    }
  }

  /// Ends the child, and waits for that. Calls that are under way, and later ones, throw.
  public func close() {
    let child = lifetime.withLock { lifetime in
      lifetime.isClosed = true
      return lifetime.child.take()
    }
    child?.end()
  }

  /// Calls `body` while the child holds this model. It is called again if the child fails.
  func with<Value: Sendable>(
    _ model: TorchModel, _ body: (TorchChild, inout LoadedModel) throws -> Value
  ) throws -> Value {
    try withSession { session in
      var loaded: LoadedModel
      if let present = session.loaded, present.model == model {
        loaded = present
      } else {
        session.loaded = nil
        loaded = try LoadedModel(model, in: session.child, timeout: loadingTimeout)
      }
      defer { session.loaded = loaded }
      return try body(session.child, &loaded)
    }
  }

  /// Tells the user something, unless they have been told before.
  func notify(_ text: String) {
    let isNew = givenNotices.withLock { $0.count < Self.noticesMax && $0.insert(text).inserted }
    if isNew { onNotice(text) }
  }

  private func withSession<Value: Sendable>(_ body: (inout Session) throws -> Value) throws -> Value
  {
    try session.withLock { session in
      do {
        return try attempt(body, in: &session)
      } catch let error as TorchError where error.kind == .child {
        onNotice("\(error). Restarting it")
        return try attempt(body, in: &session)
      }
    }
  }

  private func attempt<Value>(_ body: (inout Session) throws -> Value, in session: inout Session?)
    throws -> Value
  {
    do {
      var present = try session.take() ?? start()
      defer { session = present }
      return try body(&present)
    } catch let error as TorchError where error.kind == .child || session == nil {
      session = nil
      lifetime.withLock { $0.child.take() }?.end()
      throw lifetime.withLock { $0.isClosed } ? CancellationError() : error
    }
  }

  private func start() throws -> Session {
    struct Arguments: Encodable {
      var protocolVersion = TorchChild.protocolVersion
      var device: String
      var threads: Int
      var hostBytes = availableMemoryBytes() ?? Int(ProcessInfo.processInfo.physicalMemory)
    }
    let child = try lifetime.withLock { lifetime in
      if lifetime.isClosed { throw CancellationError() }
      let child = try TorchChild(environment: variables) { [weak self] in self?.notify($0) }
      lifetime.child = child
      return child
    }
    let name = device == .torchCPU ? "cpu" : device.description
    let environment: Environment = try child.call(
      "start", Arguments(device: name, threads: threads), timeout: loadingTimeout)
    return Session(child: child, environment: environment)
  }
}

/// The result of a call that has none.
struct Nothing: Decodable {}
