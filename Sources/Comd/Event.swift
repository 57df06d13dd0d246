package import ComdCoordinatorCore
import ComdCoordinatorRuntime
package import Logging

/// What the library reports while it works. It prints nothing itself.
///
/// A message may quote a file or a server, so it may contain control characters.
public enum Event: Hashable, Sendable {
  case info(String)
  /// Something was skipped or is in doubt, but the work continues.
  case warning(String)
  case progress(ProgressUpdate)
}

/// Receives events. It is called from any thread, also concurrently, and should return quickly.
public typealias EventHandler = @Sendable (Event) -> Void

/// How far one phase of the work has come.
public struct ProgressUpdate: Hashable, Sendable {
  /// Such as `predicting`.
  public var phase: String
  /// What `completed` and `total` count, such as `images`.
  public var unit: String
  public var completed: Int
  /// Nil if it is not known yet.
  public var total: Int?
  /// Whether `total` is an estimate, which later updates may change.
  public var isTotalEstimated = false
  /// Whether this is the phase's last update.
  public var isFinal = false
  /// Since the phase began; nil for the phases of a run, which may have been resumed.
  public var elapsed: Duration?
}

/// Where the library's events go. The command line also takes a coordinator's log and status as
/// they are; other callers get them as events.
package struct Reporter: Sendable {
  private let send: EventHandler
  package var serviceLog: @Sendable (_ label: String) -> Logger
  package var onStatus: @Sendable (StatusReport) -> Void

  package init(_ send: @escaping EventHandler) {
    self.send = send
    serviceLog = { label in
      Logger(label: label) { _ in
        EventLog { entry in
          let message = "\(entry.message)"
          send(entry.level < .warning ? .info(message) : .warning(message))
        }
      }
    }
    onStatus = { send(.progress(ProgressUpdate($0))) }
  }

  /// Discards all events.
  static var silent: Reporter { Reporter { _ in } }

  package func info(_ message: String) { send(.info(message)) }
  package func warning(_ message: String) { send(.warning(message)) }

  /// A reporter for work inside a recipe, whose progress appears in the run's status.
  func showingProgress(in status: PreparationProgress) -> Reporter {
    var reporter = Reporter { [send] event in
      guard case .progress(let update) = event else { return send(event) }
      if update.isFinal {
        status.end()
        return send(event)
      }
      if status.current?.what != update.phase { status.begin(update.phase, unit: update.unit) }
      status.update(update.completed, of: update.total)
    }
    reporter.serviceLog = serviceLog
    return reporter
  }

  func show(_ step: PreparationStep) { send(.progress(ProgressUpdate(step))) }

  /// Begins a phase.
  package func progress(_ phase: String, unit: String, total: Int?) -> ProgressMeter {
    ProgressMeter(
      first: ProgressUpdate(phase: phase, unit: unit, completed: 0, total: total), send: send)
  }
}

/// Sends the updates of one phase.
package struct ProgressMeter: Sendable {
  fileprivate let first: ProgressUpdate
  fileprivate let send: EventHandler
  private let start = ContinuousClock.now

  package func finish(_ completed: Int) { update(completed, isFinal: true) }

  /// - Parameter total: for a phase whose total is a forecast.
  package func update(_ completed: Int, of total: Int? = nil, isFinal: Bool = false) {
    var update = first
    update.total = total ?? first.total
    update.isTotalEstimated = total != nil
    update.completed = completed
    update.isFinal = isFinal
    update.elapsed = .now - start
    send(.progress(update))
  }
}

extension ProgressUpdate {
  package init(_ step: PreparationStep) {
    self.init(phase: step.what, unit: step.unit, completed: step.done, total: step.total)
    elapsed = .seconds(step.seconds)
  }

  fileprivate init(_ status: StatusReport) {
    if let step = status.preparing {
      self.init(step)
    } else {
      let shown = status.progress
      self.init(phase: shown.title, unit: shown.unit, completed: shown.done, total: shown.total)
    }
  }
}

/// Passes each event of a log to a closure, without the logger's own metadata.
package struct EventLog: LogHandler {
  private let write: @Sendable (LogEvent) -> Void
  package var logLevel = Logger.Level.info
  package var metadata = Logger.Metadata()

  package init(_ write: @escaping @Sendable (LogEvent) -> Void) { self.write = write }

  package subscript(metadataKey key: String) -> Logger.Metadata.Value? {
    get { metadata[key] }
    set { metadata[key] = newValue }
  }

  package func log(event: LogEvent) { write(event) }
}

/// Like `Reporter.map`, for a step that is too short to be reported as a phase.
func mapConcurrently<Element: Sendable, Output: Sendable>(
  _ elements: [Element], _ transform: @escaping @Sendable (Element) async throws -> Output
) async throws -> [Output] {
  try await Reporter.silent.map(elements, "", unit: "", transform)
}

extension Reporter {
  /// Transforms the elements concurrently, as one phase.
  ///
  /// - Parameter window: how many are started at a time. The default keeps a local model busy.
  func map<Element: Sendable, Output: Sendable>(
    _ elements: [Element], _ phase: String, unit: String, window: Int = 64,
    _ transform: @escaping @Sendable (Element) async throws -> Output
  ) async throws -> [Output] {
    let meter = progress(phase, unit: unit, total: elements.count)
    var outputs = [Output?](repeating: nil, count: elements.count)
    try await withThrowingTaskGroup(of: (Int, Output).self) { group in
      var started = 0
      for completed in elements.indices {
        while started < min(elements.count, completed + window) {
          group.addTask { [started] in (started, try await transform(elements[started])) }
          started += 1
        }
        if let (index, output) = try await group.next() { outputs[index] = output }
        meter.update(completed + 1)
      }
    }
    meter.finish(elements.count)
    return outputs.compactMap(\.self)
  }
}
