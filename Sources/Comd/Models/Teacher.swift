import ComdBasics
public import ComdClients
import ComdFormats
import ComdPlatform
public import ComdSettings
import ComdStore
import ComdTaskRules
import Foundation

/// A teacher, as a user names it: a local model, or one at an OpenAI-compatible endpoint.
public struct Teacher: Hashable, Sendable {
  /// A model folder, PEFT adapter, GGUF file, Hub model ID or URL. A URL with a secret is given as
  /// `env:NAME` or `file:PATH`.
  public var model: String
  /// The model's name at the endpoint; nil if it serves only one.
  public var servedModel: String?
  /// Where the API key is read from. The key itself is never stored.
  public var apiKey: KeySource?
  public var price: TokenPrice?
  /// The most that its requests may cost, in the currency of `price`, over all reruns.
  public var budget: Double?
  /// Further fields of each request, as a JSON object; null removes a field.
  public var extraBody: String?
  /// The longer side to which its images are reduced. Nil is `auto` in a run and for an endpoint;
  /// a fallback sees images as it did in the student's run.
  public var resolution: TaskSettings.Resolution?

  public init(
    _ model: String, servedModel: String? = nil, apiKey: KeySource? = nil, price: TokenPrice? = nil
  ) {
    self.model = model
    self.servedModel = servedModel
    self.apiKey = apiKey
    self.price = price
  }

  package var isEndpoint: Bool { EndpointSettings.isEndpoint(model) }

  /// Whether it is `--teacher human`. A model folder of that name is `./human`.
  package var isHuman: Bool { model == EndpointSettings.human.url }

  /// The settings of its endpoint; nil for a local model. Unless `servedModel` is set, it blocks
  /// while the endpoint lists its models.
  ///
  /// - Parameter mayBeAway: wait only briefly, and throw `EndpointAway` if the endpoint does not
  ///   answer or is not ready.
  /// - Throws: `KeyError` or `ComdError.invalidInput`.
  func endpoint(for task: ImageTask?, mayBeAway: Bool = false) throws -> EndpointSettings? {
    guard isEndpoint else {
      if servedModel == nil, apiKey == nil, price == nil, budget == nil, extraBody == nil {
        return nil
      }
      throw ComdError.invalidInput(
        "--teacher-model, --teacher-api-key, --teacher-price, --teacher-extra-body and --budget "
          + "need a URL as the teacher")
    }
    var settings = EndpointSettings(url: model, model: servedModel ?? "", key: apiKey)
    settings.price = price
    settings.imageSide = (resolution ?? .auto).teacherSide(for: task)
    if let budget, price == nil || !(budget > 0 && budget <= 1e12) {
      throw ComdError.invalidInput("--budget takes an amount above 0, and needs --teacher-price")
    }
    if let extraBody {
      let object = try? JSONSerialization.jsonObject(with: Data(extraBody.utf8)) as? [String: Any]
      guard let text = object.flatMap(jsonText) else {
        throw ComdError.invalidInput(#"--teacher-extra-body takes a JSON object: '{"seed": null}'"#)
      }
      settings.options = text
    }
    if case .file(let path) = KeySource(written: model) {
      settings.url = "file:" + absolutePath(path)
    }
    if case .file(let path) = apiKey { settings.key = .file(absolutePath(path)) }
    _ = try EndpointSettings.readURL(settings.url)
    // In `env:$NAME`, the shell has put the secret itself in place of the name, which gets saved.
    if case .environment = apiKey { _ = try apiKey?.read() }
    if servedModel == nil {
      settings.model = try Self.onlyModel(of: settings, mayBeAway: mayBeAway)
    }
    return settings
  }

  /// The folder of a local model that reads images with this mapping, at its `resolution`.
  func localPath(
    for task: ImageTask, _ mapping: PixelMapping, on device: Device, _ reporter: Reporter
  ) throws -> String {
    let path = try mappedModel(ModelSource.path(of: model, on: device, reporter), mapping)
    guard let side = resolution?.teacherSide(for: task) else { return path }
    return try limitedModel(path, toSide: side, on: device) ?? path
  }
}

extension Teacher {
  /// The name of the endpoint's only model.
  ///
  /// - Parameter mayBeAway: see `endpoint(for:mayBeAway:)`.
  static func onlyModel(of endpoint: EndpointSettings, mayBeAway: Bool = false) throws -> String {
    let (url, key) = try endpoint.readCredentials()
    return try onlyListedModel(at: url, key: key, mayBeAway: mayBeAway)
  }

  /// Checks the model name that a run found when it started.
  ///
  /// Many servers answer with the model that they have loaded, whatever a request names. So the
  /// endpoint has to list that name still. One that lists nothing passes: it may not be needed.
  ///
  /// - Throws: `invalidInput` if the endpoint lists only other models.
  static func requireStillServed(_ endpoint: EndpointSettings) throws {
    let saved = endpoint.model
    guard let (url, key) = try? endpoint.readCredentials() else { return }
    let reply = try? httpGet(
      appending(route: "/models", to: url), key: key, within: .seconds(10), staysOnServer: true)
    let names = modelNames(in: reply?.data ?? Data())
    if names.isEmpty || names.contains(saved) { return }
    throw ComdError.invalidInput(
      "the run's teacher is the model '\(saved)', but the endpoint now has "
        + "'\(names.joined(separator: "', '").prefix(300))'. Serve the run's teacher again; or, if "
        + "only its name has changed, pass `--teacher-model \(shellWord(saved))`. For another "
        + "teacher, pass its name as --teacher-model, and another --dir")
  }
}

/// The names in a reply of the route `/models`; empty for any other reply.
private func modelNames(in reply: Data) -> [String] {
  struct Listing: Decodable {
    struct Model: Decodable { var id: String }
    var data: [Model]
  }
  return (try? JSONDecoder().decode(Listing.self, from: reply))?.data.map(\.id) ?? []
}

private func onlyListedModel(at url: String, key: String?, mayBeAway: Bool) throws -> String {
  func unusable(_ problem: String) -> any Error {
    ComdError.invalidInput("the teacher's endpoint \(problem)")
  }
  func unreachable(_ problem: String) -> any Error {
    mayBeAway ? EndpointAway("its endpoint \(problem)") : unusable(problem)
  }
  let status: Int
  let names: [String]
  do {
    let timeout = Duration.seconds(mayBeAway ? 10 : 60)
    let reply = try httpGet(
      appending(route: "/models", to: url), key: key, within: timeout, staysOnServer: true)
    status = reply.status
    names = modelNames(in: reply.data)
  } catch {
    throw unreachable("is unreachable (\(error)); check its URL, and that the server is running")
  }
  if names.count == 1, names[0].utf8.count <= 1_024 { return names[0] }
  switch status {
  case 401, 403:
    throw unusable("refuses to list its models (HTTP \(status)); check --teacher-api-key")
  case 300..<400:
    throw unusable("redirects to another server; pass the URL of that one")
  // 501 is "not implemented", which waiting does not change.
  case 500, 502...:
    throw unreachable("is not ready (HTTP \(status)); try again when it has loaded its model")
  case _ where names.isEmpty:
    throw unusable(
      "lists no model; check that its URL ends in /v1, or name one with --teacher-model")
  default:
    let listed = names.joined(separator: ", ").prefix(300)
    throw unusable("has \(listed); choose one with --teacher-model")
  }
}

extension LedgerBackend {
  /// Checks the URL, the key and the model name of the client behind this ledger. Then it does the
  /// work, and reports outages meanwhile.
  nonisolated func watching<Value: Sendable>(
    _ client: ChatClient, _ reporter: Reporter, _ work: @escaping @Sendable () async throws -> Value
  ) async throws -> Value {
    switch try await counting({ await client.check(within: .seconds(60)) }) {
    case .denied(let reason), .unpaid(let reason), .away(let reason):
      throw ComdError.failed(reason)
    case .answer, .refused, .unusable, .incomplete, .busy, .trouble: break
    }
    return try await race(work) {
      var reportedTrouble: String?
      var earlierAnswers = 0
      var silentSeconds = 0
      while true {
        try await Task.sleep(for: .seconds(1))
        let trouble = await client.trouble
        if trouble != reportedTrouble {
          reporter.warning(trouble ?? "the endpoint is responding again")
        }
        reportedTrouble = trouble
        let answers = await client.answers
        let waiting = await client.waiting
        let isSilent = answers == earlierAnswers && waiting != nil
        silentSeconds = isSilent ? silentSeconds + 1 : 0
        earlierAnswers = answers
        if silentSeconds == 45, trouble == nil, let waiting {
          reporter.warning("no answer for 45 seconds, still waiting: \(waiting)")
        }
      }
    }
  }
}
